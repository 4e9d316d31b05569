// Runs the embedRedis examples that the README and examples/README.md describe. Run by scripts/interop/interop-embedded.mjs.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { freePort } from './free-port.mjs';

/** The folder of a reader. Its processes end with the test. */
class Reader {
  folder = mkdtempSync(resolve('reader-'));
  output = '';
  #started = [];

  constructor(t) {
    t.after(async () => {
      await Promise.all(this.#started.map((one) => one.end('SIGKILL')));
      rmSync(this.folder, { recursive: true });
    });
  }

  save(name, code) {
    writeFileSync(join(this.folder, name), code);
  }

  start(env = {}) {
    const child = spawn(process.execPath, ['app.mjs'], { cwd: this.folder, env });
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => {
        this.output += text;
      });
    const exit = once(child, 'exit');
    const instance = {
      ask: (method, path) =>
        fetch(`http://127.0.0.1:${env.PORT}${path}`, { method, signal: AbortSignal.timeout(20_000) }).then(
          async (response) => response.ok && response.text(),
        ),
      end(signal) {
        child.kill(signal);
        return exit;
      },
    };
    this.#started.push(instance);
    return instance;
  }

  async until(what, holds) {
    const endMs = Date.now() + 90_000;
    while (!(await holds().catch(() => false))) {
      assert.ok(Date.now() < endMs, `timed out until ${what}\n${this.output}`);
      await sleep(50);
    }
  }

  signsUp(instance, name) {
    return this.until(`${name} has signed up`, () => instance.ask('POST', `/${name}`));
  }

  sees(instance, text) {
    return this.until(`the answer is ${text}`, async () => (await instance.ask('GET', '/')) === `${text}\n`);
  }
}

test('the BullMQ example runs its job', async (t) => {
  const reader = new Reader(t);
  reader.save('app.mjs', readFileSync('mail.mjs'));
  reader.start();
  await reader.until('it greets', async () => reader.output.includes('Hello Ada\n'));
});

test('the tutorial keeps its data from a laptop to a backup and to three instances', async (t) => {
  const reader = new Reader(t);
  const stop = async (instance) => assert.deepEqual(await instance.end('SIGINT'), [0, null], reader.output);
  const start = async (env) => reader.start({ PORT: await freePort(), ...env });
  reader.save('app.mjs', readFileSync('signups.mjs'));
  reader.save('redis.mjs', readFileSync('signups-redis.mjs'));

  let single = await start();
  await reader.signsUp(single, 'ada');
  await reader.sees(single, '1 sent');
  await stop(single);

  const shared = { SECRET: '0123456789abcdef'.repeat(2), BACKUP: pathToFileURL(join(reader.folder, 'backup')).href };
  single = await start(shared);
  await reader.sees(single, '1 sent');
  await stop(single);
  rmSync(join(reader.folder, 'data'), { recursive: true });
  single = await start(shared);
  await reader.sees(single, '1 sent');
  await stop(single);

  const ports = [await freePort(), await freePort(), await freePort()];
  const directories = ['data', 'data2', 'data3'];
  const startAll = () =>
    Promise.all(ports.map((port, at) => start({ ...shared, LISTEN: `127.0.0.1:${port}`, DATA: directories[at] })));
  const instances = await startAll();
  for (const instance of instances) await reader.sees(instance, '1 sent');
  await instances[0].end('SIGKILL');
  await reader.signsUp(instances[1], 'grace');
  await reader.sees(instances[2], '2 sent');

  for (const instance of instances.slice(1)) await stop(instance);
  for (const directory of directories) rmSync(join(reader.folder, directory), { recursive: true });
  for (const instance of await startAll()) await reader.sees(instance, '2 sent');
});
