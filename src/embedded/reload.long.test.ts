import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';
import { embeddedModule, freePort, temporaryDirectory } from '#testing';
import type { EmbeddedOptions, EmbeddedRedis } from './index.ts';
import { embedRedis } from './test/embedded.ts';

const folder = temporaryDirectory('dcache-reload-');

/** Runs the text of a module as Vite does. The module returns its nodes. */
async function evaluate(t: TestContext, file: string, code: string): Promise<EmbeddedRedis[]> {
  const run = new Function('embedRedis', `return (async () => { ${code} })()\n//# sourceURL=${file}`);
  const nodes = (await run(embedRedis)) as EmbeddedRedis[];
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  return nodes;
}

async function count({ url }: EmbeddedRedis): Promise<number> {
  const client = new Redis(url);
  return client.incr('n').finally(() => client.disconnect());
}

function setMode(t: TestContext, mode: string): void {
  const before = process.env;
  process.env = { ...before, NODE_ENV: mode };
  t.after(() => {
    process.env = before;
  });
}

const two = 'const start = () => embedRedis();\nconst a = await start();\nconst b = await start();\nreturn [a, b];';

test('a development server keeps the nodes of a module, with and without an edit, and drops their listeners', async (t) => {
  setMode(t, 'development');
  const [a, b] = await evaluate(t, 'two.js', two);
  assert.deepEqual([await count(a!), await count(a!), await count(b!)], [1, 2, 1]);
  a!.on('data-lost', () => assert.fail('a listener of the earlier run'));
  for (const code of [two, `\n\n${two}`, `\n\n${two}`]) {
    const again = await evaluate(t, 'two.js', code);
    assert.ok(again[0] === a && again[1] === b);
  }
  (a as unknown as NodeJS.EventEmitter).emit('data-lost');
  assert.notEqual((await evaluate(t, 'other.js', 'return [await embedRedis()]'))[0], a);
});

test('a test gets a new node from each call', async (t) => {
  setMode(t, 'test');
  const code = 'return Promise.all([1, 2].map(() => embedRedis()))';
  const nodes = [...(await evaluate(t, 'test.js', code)), ...(await evaluate(t, 'test.js', code))];
  assert.deepEqual(await Promise.all(nodes.map(count)), [1, 1, 1, 1]);
});

test('an import with another query keeps the node', async (t) => {
  const file = join(folder, 'module.mjs');
  writeFileSync(file, `import { embedRedis } from '${embeddedModule}'; export default await embedRedis();`);
  const load = async (version: number) =>
    (await import(`${pathToFileURL(file)}?v=${version}`)).default as EmbeddedRedis;
  const nodes = [await load(1), await load(2)];
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  assert.equal(nodes[0], nodes[1]);
});

test('a reload with other options, or after a stop, starts a new node on the same folder and port', async (t) => {
  const options = { dataDir: join(folder, 'data'), port: await freePort() };
  const load = async (more: EmbeddedOptions, edit = '') =>
    (await evaluate(t, 'one.js', `${edit}return [await embedRedis(${JSON.stringify({ ...options, ...more })})]`))[0]!;
  assert.equal(await count(await load({})), 1);
  const changed = { secret: 'a-secret-that-was-added' };
  const second = await load(changed);
  assert.equal(second.password, changed.secret);
  assert.equal(await count(second), 2);
  void second.stop();
  assert.equal(await count(await load(changed, '\n')), 3);
});
