// Uses the package as each package manager installs it by default. scripts/interop/interop-laptop.mjs runs this file.
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { env, managers } from './managers.mjs';
import { freePort, Program } from './program.mjs';

for (const [name, manager] of Object.entries(managers))
  test(`installed with ${name}, the libraries and the server keep their data through a kill`, async (t) => {
    const cwd = join(process.env.PROJECTS, name);
    assert.equal(existsSync(join(cwd, '.pnp.cjs')), name === 'Yarn 4');
    const run = (script, ...args) =>
      new Program(t, [...manager, 'run', script, ...(name.startsWith('npm') ? ['--'] : []), ...args], { cwd, env });
    await run('parts', 'crash').ended();
    assert.match(await run('parts').succeeds(), /all parts work/);

    const port = await freePort();
    const client = (...args) => run('client', '--addr', `127.0.0.1:${port}`, '--timeout', '60s', ...args).succeeds();
    // The HCL parser is the package's only dependency.
    writeFileSync(join(cwd, 'dcache.hcl'), `rpc-port = ${port}\nserf-addr = "127.0.0.1:${await freePort()}"\n`);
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
