import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommandType, ReplyType } from '#protocol';
import { DcacheError } from '#protocol/commands';
import { slotOf } from '#redis';
import { HandClock } from '#testing';
import { EngineCache } from './engine-cache.ts';
import type { EngineLink } from './engine-link.ts';
import { classifyError } from './faults.ts';
import { Outcome } from './scripts.ts';
import { EngineError } from './wire/reply.ts';

function engine(): { readonly cache: EngineCache; readonly reads: () => number } {
  const value = new Uint8Array(500_000);
  let reads = 0;
  const runScript = async () => {
    reads++;
    return [value, -1, null];
  };
  const link = { runScript, read: async () => null, primaries: () => [], isCluster: false };
  return { cache: new EngineCache(link as unknown as EngineLink, new HandClock(), () => []), reads: () => reads };
}

const keys = (count: number): Uint8Array[] => new Array(count).fill(Uint8Array.of(1));

test('many values are reserved while they arrive, and read once', async () => {
  const { cache, reads } = engine();
  let reserved = 0;
  const found = await cache.readMany(keys(10), { admit: (bytes) => (reserved = bytes) });
  assert.deepEqual([found.length, reads(), reserved], [10, 10, 5_000_000]);
});

test('without memory, the request learns the size of all values', async () => {
  const admit = (bytes: number): never => {
    throw new Error(`${bytes}`);
  };
  await assert.rejects(engine().cache.readMany(keys(10), { admit }), { message: '5000000' });
});

test('reading ends above the limit of a request', async () => {
  const { cache, reads } = engine();
  await assert.rejects(cache.readMany(keys(5_000)), { code: 'too-large' });
  assert.ok(reads() <= 512);
});

test('a read of no keys, which clients use as a probe, fails if the engine is unreachable', async () => {
  const link = { read: () => Promise.reject(new DcacheError('no-leader', 'the engine cannot be reached')) };
  const cache = new EngineCache(link as unknown as EngineLink, new HandClock(), () => []);
  await assert.rejects(cache.readMany([]), { code: 'no-leader' });
  assert.deepEqual(await engine().cache.readMany([]), []);
});

test('a restore can continue after the end of its session', async () => {
  const { cache } = engine();
  for (const sequence of [1, 2, 3]) {
    const session = { session: 1, sequence, lowestUnanswered: sequence };
    assert.equal((await cache.write({ type: CommandType.load, entries: [], session })).type, ReplyType.ok);
  }
});

test('behind a sharded endpoint, a deletion is split by slot, unless it is part of a batch', async () => {
  const runScript = async (_script: unknown, _isRead: boolean, keys: readonly Uint8Array[]) => {
    const isSplit = new Set(keys.map((key) => slotOf(key))).size > 1;
    if (isSplit) throw classifyError(new EngineError('CROSSSLOT'), /* isRead */ false).error;
    return [0, new Uint8Array(), [[Outcome.ok, 1, null, new Uint8Array()]]];
  };
  const cache = new EngineCache({ runScript, isCluster: false } as unknown as EngineLink, new HandClock(), () => []);
  const writes = [1, 2].map((byte) => ({ type: CommandType.delete, key: Uint8Array.of(byte) }) as const);
  const deletion = { type: CommandType.transaction, checks: [], writes } as const;
  assert.equal((await cache.write(deletion)).results?.length, 2);
  await assert.rejects(cache.write(deletion, { order: { hasDuplicate: false } }), { code: 'unsupported' });
});
