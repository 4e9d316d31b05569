// Downloads source packages of Debian.
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Runs a program in a folder. Throws an error with its output if it fails. */
export function run(command, args, folder) {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd: folder, encoding: 'utf8' });
  if (status !== 0)
    throw new Error(`${command} ${args[0]}: ${error?.message ?? `${stderr}${stdout}`.trim().slice(-500)}`);
  return stdout;
}

/**
 * Downloads the original sources of a package, and returns the path of their archive. apt uses its own package lists in
 * `folder`, so that those of the machine do not change. `release` is that of the machine by default.
 */
export function downloadSource(name, folder, release) {
  for (const part of ['parts', 'lists/partial', 'cache/archives/partial'])
    mkdirSync(join(folder, part), { recursive: true });
  const installed = readFileSync('/etc/apt/sources.list.d/debian.sources', 'utf8');
  const sources = installed.replaceAll(/^Types:.*$/gm, 'Types: deb-src');
  // The first source is the main archive.
  const chosen = release ? sources.split('\n\n')[0].replace(/^Suites:.*$/m, `Suites: ${release}`) : sources;
  writeFileSync(join(folder, 'parts/sources.sources'), `${chosen}\n`);
  const options = [
    ...['-o', 'Dir::Etc::SourceList=/dev/null', '-o', `Dir::Etc::SourceParts=${folder}/parts`],
    ...['-o', `Dir::State::Lists=${folder}/lists`, '-o', `Dir::Cache=${folder}/cache`],
  ];
  run('apt-get', ['update', '-qq', ...options], folder);
  run('apt-get', ['source', '-qq', '--download-only', '--tar-only', ...options, name], folder);
  return join(
    folder,
    readdirSync(folder).find((file) => file.startsWith(`${name}_`) && file.endsWith('.orig.tar.gz')),
  );
}
