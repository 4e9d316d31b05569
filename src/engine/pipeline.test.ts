import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { utf8 } from '#base';
import type { DcacheError } from '#protocol/commands';
import { turn } from '#testing';
import { EnginePipeline } from './pipeline.ts';
import { readScript, writeScript } from './scripts.ts';
import { FakeEngine } from './test/fake-engine.ts';
import { EngineError } from './wire/reply.ts';

async function setUp(t: TestContext, { isCluster = true } = {}) {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  if (isCluster) engine.assignSlots([0, 16_383, server]);
  const link = await engine.connect([server]);
  const pipeline = new EnginePipeline(link);
  /** A line is a name and keys, which share a slot unless they have a tag. A name that starts with `r` is a read. */
  const send = (line: string): Promise<unknown> => {
    const [name, ...names] = line.split(' ');
    const keys = names.map((key) => utf8(key.includes('{') ? key : `{slot}${key}`));
    return pipeline.send({ keys, commands: [[name!]], isRead: name!.startsWith('r') }).then(
      () => 'ok',
      ({ code }: DcacheError) => code,
    );
  };
  /** Runs a pipeline, of which the engine rejects the first attempts of the named commands. */
  const run = (lines: readonly string[], rejected: readonly string[], message = 'TRYAGAIN later') => {
    const pending = new Set(rejected);
    server.intercept = (line) => (pending.delete(line) ? new EngineError(message) : undefined);
    return engine.settle(Promise.all(lines.map(send)));
  };
  return { engine, server, link, pipeline, send, run, sent: () => server.received.join(' ') };
}

test('slots run concurrently, and the requests that wait for a slot form its next group', async (t) => {
  const { server, send, sent } = await setUp(t);
  const resume = server.freeze();
  const results = ['w1 a', 'w2 b', 'w3 {other}'].map(send);
  await turn();
  results.push(...['w4 a', 'w5 {third}', 'w6 b'].map(send));
  await turn();
  assert.equal(sent(), 'w1 w2 w3 w5');
  resume();
  await Promise.all(results);
  assert.equal(sent(), 'w1 w2 w3 w5 w4 w6');
});

test('a rejected write is repeated with the reads of its keys behind it, and with nothing else', async (t) => {
  const { run, sent } = await setUp(t);
  assert.deepEqual(await run(['r1 a', 'w1 a b', 'r2 b', 'r3 c', 'w2 c'], ['w1']), Array(5).fill('ok'));
  assert.equal(sent(), 'r1 w1 r2 r3 w2 w1 r2');
});

test('only a request that a later write of its key has overtaken fails', async (t) => {
  const { run, sent } = await setUp(t);
  const lines = ['w1 a b', 'w2 c d', 'r1 a', 'r2 c e', 'w3 a', 'w4 e', 'w5 d'];
  assert.deepEqual(await run(lines, ['w1', 'w2', 'w5']), ['no-leader', 'ok', 'ok', 'no-leader', 'ok', 'ok', 'ok']);
  assert.equal(sent(), 'w1 w2 r1 r2 w3 w4 w5 w2 w5');
});

test('an invalid command overtakes nothing, but a write whose error depends on the data does', async (t) => {
  for (const [message, expected] of [
    ["ERR unknown subcommand 'NOPE'", 'ok'],
    ['WRONGTYPE not a list', 'no-leader'],
  ] as const) {
    const { engine, server, send } = await setUp(t);
    const errors = ['TRYAGAIN later', message].map((text) => new EngineError(text));
    server.intercept = (line) => (line.startsWith('w') ? errors.shift() : undefined);
    assert.equal((await engine.settle(Promise.all(['w1 a', 'w2 a'].map(send))))[0], expected);
  }
});

test('a script overtakes a rejected write whatever its error, because it may have written before it failed', async (t) => {
  const { engine, server, pipeline, send } = await setUp(t, { isCluster: false });
  const errors = ['LOADING the data', 'NOPERM no access to this key'].map((text) => new EngineError(text));
  server.intercept = () => errors.shift();
  const write = send('w1 a');
  const script = pipeline.send({ keys: [], commands: [[utf8('EVAL'), 'source', '0']], isRead: false });
  const [result] = await engine.settle(Promise.all([write, assert.rejects(script, /NOPERM/)]));
  assert.equal(result, 'no-leader');
});

test('without shards, all keys count as one', async (t) => {
  const { run, sent } = await setUp(t, { isCluster: false });
  const results = await run(['w1 a', 'w2 b', 'w3 c', 'r1 d'], ['w1', 'w3'], 'LOADING the data');
  assert.deepEqual([results, sent()], [['no-leader', 'ok', 'ok', 'ok'], 'w1 w2 w3 r1 w3 r1']);
});

test('a command that a demoted primary has run behind a rejected write has only read, and is repeated', async (t) => {
  const { run, sent } = await setUp(t, { isCluster: false });
  const results = await run(['w1 a', 'w2 a', 'script a'], ['w2'], "READONLY You can't write against a replica");
  assert.deepEqual(results, ['ok', 'ok', 'ok']);
  assert.deepEqual(sent().match(/\b(w\d|script)\b/g), ['w1', 'w2', 'script', 'w2', 'script']);
});

test('after READONLY, a write that ran on another connection is not repeated', async (t) => {
  const { engine, server, pipeline, send, sent } = await setUp(t, { isCluster: false });
  const rejections = new Set(['w1']);
  const demoted = new EngineError("READONLY You can't write against a replica");
  server.intercept = (line) => (rejections.delete(line) ? demoted : undefined);
  const rejected = send('w1 a');
  const other = pipeline.send({ keys: [], commands: [['w2']], isRead: false, lane: { database: 1, version: 2 } });
  const [result] = await engine.settle(Promise.all([rejected, other]));
  assert.deepEqual([result, sent().match(/\bw\d\b/g)], ['no-leader', ['w1', 'w2']]);
});

test('while a slot migrates, the remaining requests go one at a time, so that none is overtaken', async (t) => {
  const { engine, server, send } = await setUp(t);
  const rejections = ['w1', 'w2', 'w3', 'w2'];
  server.intercept = (line) => (line === rejections[0] ? new EngineError(`TRYAGAIN ${rejections.shift()}`) : undefined);
  assert.deepEqual(await engine.settle(Promise.all(['w1 a b', 'w2 a c', 'w3 a'].map(send))), ['ok', 'ok', 'ok']);
  assert.deepEqual(server.received.slice(3), ['w1', 'w2', 'w2', 'w3']);
});

test('after a lost connection, nothing is repeated or sent behind a write that may have run', async (t) => {
  const { engine, server, send, sent } = await setUp(t);
  const resume = server.freeze();
  const results = ['r1 a', 'w1 a'].map(send);
  await turn();
  results.push(send('w2 a'));
  server.disconnect();
  resume();
  assert.deepEqual(await engine.settle(Promise.all(results)), ['no-leader', 'unknown-outcome', 'no-leader']);
  assert.equal(sent(), 'r1 w1');
});

test('a group sends the source of the write script once, and a single write only if the server needs it', async (t) => {
  const { server, pipeline } = await setUp(t, { isCluster: false });
  const write = (key: string) => pipeline.runScript(writeScript, /* isRead */ false, [utf8(key)], []);
  const isLoaded = (): boolean => server.received.some((line) => line.startsWith('EVAL '));
  server.intercept = () => (isLoaded() ? undefined : new EngineError('NOSCRIPT no such script'));
  await write('a');
  await Promise.all([pipeline.read(utf8('b'), ['GET', 'b']), write('b')]);
  const read = pipeline.runScript(readScript, /* isRead */ true, [utf8('c')], []);
  await Promise.all([read, write('d'), write('e')]);
  assert.deepEqual(
    server.received.map((line) => line.replace(/ .* (?=1 )/s, ' ')),
    ['EVALSHA 1 a', 'EVAL 1 a', 'GET b', 'EVALSHA 1 b', 'EVAL 1 c', 'EVAL 1 d', 'EVALSHA 1 e'],
  );
});

test('no write fails if another node loads the write script in the middle of a group', async (t) => {
  const { server, pipeline } = await setUp(t, { isCluster: false });
  server.intercept = (line) =>
    server.received.length === 1 && line.startsWith('EVALSHA ')
      ? new EngineError('NOSCRIPT no such script')
      : undefined;
  const write = () => pipeline.runScript(writeScript, /* isRead */ false, [utf8('a')], []);
  const statuses = (await Promise.allSettled([write(), write()])).map(({ status }) => status);
  assert.deepEqual(statuses, ['fulfilled', 'fulfilled']);
});
