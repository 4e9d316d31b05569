import { existsSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { Effective } from './effective.js';

const placeholder = /\$\{(\w{1,200})(?::-([^${}]{0,1000}))?\}/g;

/**
 * Replaces `${NAME}` and `${NAME:-default}` in the values of a file, and `~/` at the beginning of any path. No shell does this there.
 * Returns a warning for each placeholder that stays. A path that exists as it is written stays, too, because it may have the data of
 * this node.
 *
 * Throws a `TypeError` if a forgotten variable would turn a setting off, or would make its own name a secret.
 */
export function withoutPlaceholders(
  effective: readonly Effective[],
  variables: NodeJS.ProcessEnv,
): { readonly effective: readonly Effective[]; readonly warnings: readonly string[] } {
  const warnings: string[] = [];
  // Shells set HOSTNAME without exporting it.
  const known = new Map(Object.entries({ HOSTNAME: hostname(), ...variables }));
  const expand = (text: string, { setting, source, place }: Effective): string => {
    const label = setting.name.startsWith('DCACHE_') ? setting.name : `--${setting.name}`;
    const warn = (why: string): string => {
      warnings.push(`${label} (${place}) is taken as it is written: ${why}`);
      return text;
    };
    const isPath = setting.placeholder === 'file' || setting.placeholder === 'directory';
    const names = [...text.matchAll(placeholder)].flatMap(([, name, byDefault]) =>
      byDefault === undefined ? name! : [],
    );
    const missing = names.find((name) => known.get(name) === undefined);
    if (source !== 'file' && text.search(placeholder) >= 0) return warn('only configuration files can name variables');
    const isOnlyVariables = names.length > 0 && text.replace(/\$\{\w+\}/g, '') === '';
    const isBlank = isOnlyVariables && names.every((name) => !known.get(name)?.trim());
    if (isBlank && (missing === undefined || setting.isSecret))
      throw new TypeError(
        `${label} (${place}) is a variable without a value; set the variable, or write \${NAME:-} if the setting may be empty`,
      );
    if (missing !== undefined)
      return warn(`${setting.isSecret ? 'a variable in it' : `the variable ${missing}`} is not set`);
    if (!setting.isSecret && /\$[A-Z_]{2}/.test(text))
      return warn('write a variable with braces, in a configuration file');
    let expanded = text.replace(placeholder, (_, name: string, byDefault = '') => known.get(name) || byDefault);
    if (setting.isSecret && /^\$\{\w+\}$/.test(expanded))
      throw new TypeError(`${label} (${place}) names a variable whose value is a placeholder too; set that variable`);
    if (isPath) expanded = expanded.replace(/^~(?=$|[/\\])/, () => homedir());
    return expanded !== text && (isPath ? existsSync(text) : isExistingUrl(text))
      ? warn(`this path exists; move it to ${expanded}`)
      : expanded;
  };
  const expanded = effective.map((one) => {
    const { written } = one;
    if (written === undefined || one.source === 'default') return one;
    return {
      ...one,
      written: typeof written === 'string' ? expand(written, one) : written.map((part) => expand(part, one)),
    };
  });
  return { effective: expanded, warnings };
}

function isExistingUrl(text: string): boolean {
  try {
    return existsSync(fileURLToPath(text));
  } catch {
    return false;
  }
}
