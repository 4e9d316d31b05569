import { shownDefault } from '../config/settings/command-line.ts';
import { settings } from '../config/settings/settings.ts';
import { groups } from '../config/settings/table.ts';

/** The table of settings in `docs/configuration.md`. */
export function settingsTable(): string {
  return Object.entries(groups)
    .map(([group, heading]) => {
      const rows = settings
        .filter((setting) => setting.group === group)
        .map((setting) => {
          const { name, placeholder, description } = setting;
          // The default name is different on each host.
          const byDefault = name === 'id' ? 'the host name' : shownDefault(setting).replace(/^none$/, '');
          const flag = placeholder ? `--${name} <${placeholder}>` : `--${name}`;
          return `| \`${flag}\` | ${byDefault} | ${description.replaceAll('|', '\\|')} |`;
        });
      return `### ${heading.replace(/ \(.*|:$/g, '')}\n\n| Flag | Default | Description |\n|---|---|---|\n${rows.join('\n')}\n`;
    })
    .join('\n');
}
