import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort, HandClock, until } from '#testing';
import { createCache } from '../cache.ts';

test('a cache without a logger or listener warns once if it finds only a process on its own machine', async (context) => {
  const warn = context.mock.method(process, 'emitWarning', () => {});
  const warnings = (): string[] =>
    warn.mock.calls.map((call) => String(call.arguments[0])).filter((text) => text.includes('any other machine'));
  const worker = await createCache({ listen: '127.0.0.1:0' });
  const clock = new HandClock();
  const peers = [worker.members()[0]!.address, `127.0.0.2:${await freePort()}`];
  const cache = await createCache({ listen: '127.0.0.1:0', peers, clock });
  context.after(() => Promise.all([worker, cache].map((node) => node.close({ timeout: 0 }))));
  await until('the cache has warned', () => {
    clock.pass(100);
    return warnings().length > 0;
  });
  clock.pass(30_000);
  assert.equal(warnings().length, 1);
  assert.ok(warnings()[0]!.includes(peers[1]!));
});
