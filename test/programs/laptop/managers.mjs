// The package managers of managers.test.mjs. Run as a program, this file installs the tarball with each of them, into a
// directory below PROJECTS. That step is separate because it needs the registry, and the tests have no network.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { limitMs } from './program.mjs';

const bin = (path) => resolve('node_modules', path);
export const managers = {
  'npm 10': ['node', bin('npm10/bin/npm-cli.js')],
  'npm 11': ['node', bin('npm11/bin/npm-cli.js')],
  'npm 12': ['node', bin('npm12/bin/npm-cli.js')],
  pnpm: [bin('@pnpm/exe.linux-x64/pnpm')],
  'Yarn 4': ['node', bin('@yarnpkg/cli-dist/bin/yarn.js')],
};
export const env = { YARN_ENABLE_TELEMETRY: '0' };

if (import.meta.main) {
  const packed = process.env.PACKED_WORKSPACE ?? '.';
  const tarball = readdirSync(packed).find((name) => name.endsWith('.tgz'));
  const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim();
  const scripts = { parts: 'node parts.mjs', server: 'dcache', client: 'dcache-client' };
  for (const [name, [command, ...args]] of Object.entries(managers)) {
    const cwd = join(process.env.PROJECTS, name);
    mkdirSync(cwd);
    writeFileSync(join(cwd, 'package.json'), JSON.stringify({ private: true, scripts }));
    for (const file of ['parts.mjs', 'program.mjs', 'free-port.mjs', 'reserved-ports.mjs'])
      cpSync(file, join(cwd, file));
    cpSync(join(packed, tarball), join(cwd, tarball));
    execFileSync(command, [...args, 'add', `./${tarball}`, 'ioredis@6.2.0'], {
      cwd,
      env: { ...process.env, ...env, YARN_NPM_REGISTRY_SERVER: registry, pnpm_config_registry: registry },
      timeout: limitMs,
      encoding: 'utf8',
    });
  }
}
