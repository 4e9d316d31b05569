import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { DcacheError } from '@dcache/protocol/commands';
import { turn } from '@dcache/testing';
import { FakeEngine } from '#test/fake-engine.js';
import type { OrderedRequest } from './engine-link.js';
import { EnginePipeline } from './pipeline.js';
import { readScript } from './scripts.js';
import { EngineError } from './wire/reply.js';

/** A cluster that replies only when the test calls one of the functions in `pending`. */
function setUp({ acceptsTransactions = true } = {}) {
  const sent: string[] = [];
  const pending: ((error?: DcacheError) => void)[] = [];
  const receive = (label: string, requests: readonly OrderedRequest[]): Promise<DcacheError | undefined> => {
    sent.push(label + requests.map(({ args }) => args[0]).join());
    return new Promise((resolve) => pending.push(resolve));
  };
  const pipeline = new EnginePipeline({
    isCluster: true,
    sendInOrder: async (requests) => {
      const error = await receive('', requests);
      for (const { resolve, reject } of requests)
        if (error) reject(error);
        else resolve(1);
      return error ? [error] : [];
    },
    tryTransaction: async (requests) => {
      if (!acceptsTransactions) return undefined;
      const error = await receive('MULTI ', requests);
      if (error) throw error;
      return requests.map(({ args }) => (args[1] === 'invalid' ? new EngineError('WRONGTYPE not a number') : 1));
    },
  });
  /** The first letter of a name is its key. */
  const write = (name: string, ...rest: string[]): Promise<unknown> =>
    pipeline.write(utf8(name[0]!), [name, ...rest]).catch(({ code }: DcacheError) => code);
  return { sent, pending, write, pipeline };
}

test('slots run concurrently, and the writes that wait for a slot form one transaction', async () => {
  const { sent, pending, write } = setUp();
  for (const name of ['a1', 'b1', 'b2']) void write(name);
  await turn();
  for (const name of ['a2', 'c1', 'a3']) void write(name);
  await turn();
  assert.deepEqual(sent, ['a1', 'MULTI b1,b2', 'c1']);
  pending[0]!();
  await turn();
  assert.equal(sent.at(-1), 'MULTI a2,a3');
});

test('after a rejected transaction the writes run one at a time, and none overtakes a failed write', async () => {
  const { sent, pending, write } = setUp({ acceptsTransactions: false });
  const results = ['a1', 'a2', 'a3', 'b1'].map((name) => write(name));
  await turn();
  assert.deepEqual(sent.toSorted(), ['a1', 'b1']);
  for (const reply of pending.splice(0)) reply();
  await turn();
  results.push(write('a4'));
  pending[0]!(new DcacheError('unknown-outcome', 'the connection failed'));
  assert.deepEqual(await Promise.all(results), [1, 'unknown-outcome', 'no-leader', 1, 'no-leader']);
  assert.equal(sent.length, 3);
});

test('large writes are divided among several transactions', async () => {
  const { sent, pending, write } = setUp();
  for (const name of ['a1', 'a2', 'a3']) void write(name, 'x'.repeat(50_000));
  await turn();
  pending[0]!();
  await turn();
  assert.deepEqual(sent, ['MULTI a1,a2', 'a3']);
});

test('an error in a transaction fails only its command, but a lost transaction also fails the waiting writes', async () => {
  const { sent, pending, write } = setUp();
  const results = [write('a1', 'invalid'), write('a2')];
  await turn();
  results.push(write('a3'), write('a4'));
  pending[0]!();
  await turn();
  results.push(write('a5'));
  pending[1]!(new DcacheError('unknown-outcome', 'the connection failed'));
  await turn();
  assert.deepEqual(sent, ['MULTI a1,a2', 'MULTI a3,a4']);
  assert.deepEqual(await Promise.all(results), ['wrong-type', 1, 'unknown-outcome', 'unknown-outcome', 'no-leader']);
});

test('reads alone need no transaction, and a transaction has at most 64 of them', async () => {
  const { sent, write, pipeline } = setUp();
  void write('a');
  for (const name of ['a', 'b']) for (let i = 0; i < 70; i++) void pipeline.read(utf8(name), ['r']);
  await turn();
  assert.deepEqual(sent, [`MULTI a${',r'.repeat(64)}`, `r${',r'.repeat(69)}`]);
});

test('a group sends the source of a script once, and again if another server does not have it', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const pipeline = new EnginePipeline(await engine.connect([server]));
  server.intercept = (line) => (/^EVALSHA .* c$/.test(line) ? new EngineError('NOSCRIPT no such script') : undefined);
  await Promise.all(['a', 'b', 'c'].map((name) => pipeline.runScript(readScript, /* isRead */ true, [utf8(name)], [])));
  assert.deepEqual(
    server.received.map((line) => line.replace(/ .* /s, ' ')),
    ['EVAL a', 'EVALSHA b', 'EVALSHA c', 'EVAL c'],
  );
});
