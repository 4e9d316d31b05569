// Installs the tarball with each package manager in its default mode. scripts/interop/interop-laptop.mjs runs this file.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { freePort, limitMs, Program } from './program.mjs';

const bin = (path) => resolve('node_modules', path);
const tarball = resolve(JSON.parse(readFileSync('package.json', 'utf8')).dependencies.dcache.replace('file:', ''));
const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim();
const npm = (version) => ({ manager: ['node', bin(`npm${version}/bin/npm-cli.js`)], add: 'install' });
const managers = {
  'npm 10': npm(10),
  'npm 11': npm(11),
  'npm 12': npm(12),
  pnpm: { manager: [bin('@pnpm/exe.linux-x64/pnpm')], add: 'add' },
  'Yarn 4': { manager: ['node', bin('@yarnpkg/cli-dist/bin/yarn.js')], add: 'add', usesPlugAndPlay: true },
};
const scripts = { parts: 'node parts.mjs', server: 'dcache', client: 'dcache-client' };
const env = { YARN_NPM_REGISTRY_SERVER: registry, YARN_ENABLE_TELEMETRY: '0' };

for (const [name, { manager, add, usesPlugAndPlay = false }] of Object.entries(managers))
  test(`installed with ${name}, the libraries and the server keep their data through a kill`, async (t) => {
    // Outside this directory, so that Node.js cannot find the packages that are installed here.
    const cwd = mkdtempSync(join(tmpdir(), 'dcache-manager-'));
    process.once('exit', () => rmSync(cwd, { recursive: true, force: true }));
    writeFileSync(join(cwd, 'package.json'), JSON.stringify({ private: true, scripts }));
    for (const file of ['parts', 'program', 'free-port', 'reserved-ports'])
      cpSync(`${file}.mjs`, join(cwd, `${file}.mjs`));
    cpSync(tarball, join(cwd, 'dcache.tgz'));
    const install = [...manager.slice(1), add, './dcache.tgz', 'ioredis@6.2.0'];
    execFileSync(manager[0], install, { cwd, env: { ...process.env, ...env }, timeout: limitMs, encoding: 'utf8' });
    assert.equal(existsSync(join(cwd, '.pnp.cjs')), usesPlugAndPlay);

    const run = (script, ...args) =>
      new Program(t, [...manager, 'run', script, ...(name.startsWith('npm') ? ['--'] : []), ...args], { cwd, env });
    await run('parts', 'crash').ended();
    assert.match(await run('parts').succeeds(), /all parts work/);

    const port = await freePort();
    const client = (...args) => run('client', '--addr', `127.0.0.1:${port}`, '--timeout', '60s', ...args).succeeds();
    // The HCL parser is the package's only dependency.
    writeFileSync(join(cwd, 'dcache.hcl'), `rpc-port = ${port}\n`);
    const start = async () => {
      const flags = ['--standalone', '--http', '--grpc', '--in-memory=false', '--data-dir', 'data'];
      const server = run('server', '--conf', 'dcache.hcl', ...flags);
      await server.until(
        'it is ready',
        async () => (await fetch(`http://127.0.0.1:${port}/-/ready`).catch(() => {}))?.ok,
      );
      return server;
    };
    const first = await start();
    await client('set', 'hello', 'world');
    first.signal('SIGKILL');
    await first.ended();
    await start();
    assert.match(await client('get', 'hello'), /world/);
    assert.match(await client('snapshot-save', 'all.dcache'), /1 entry/);
  });
