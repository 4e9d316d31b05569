import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atomically, type Command, CommandType, encodeLogEntry, type Reply, ReplyType, UpdateType } from '#protocol';
import { CacheStateMachine, Overlay } from '#server/simulation';
import { seedCount } from '#testing';
import { RandomWrites } from './random-writes.ts';

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** The entries without their revisions. Hashes and sets have no order. */
function contentOf({ store }: CacheStateMachine): readonly string[] {
  const described = store.scan({ limit: 1_000 }).entries.map(({ key, expiresAtMs }) => {
    const { value, collection } = store.get(key)!;
    const items = collection
      ?.range(0, collection.size)
      .map((one) => `${hex(one.member)} ${hex(one.value)} ${one.score}`);
    if (collection && collection.type <= 2) items!.sort();
    return `${hex(key)} ${expiresAtMs} ${collection?.type} ${hex(value)} ${items}`;
  });
  return described.sort();
}

/** Its result depends on the order of a hash or set, in which a private copy can differ from the store. */
function usesOrder(write: Command): boolean {
  if (write.type !== CommandType.update || write.update.type !== UpdateType.items) return false;
  return 'range' in write.update.operation && write.update.collection <= 2;
}

test('writes have the same replies and effects in an overlay as in the log', () => {
  for (let seed = 1; seed <= seedCount(12); seed++) {
    const random = new RandomWrites(seed);
    const [direct, overlaid] = [new CacheStateMachine({}), new CacheStateMachine({})];
    for (let round = 0; round < 60; round++) {
      const stampMs = 1_000 + 40 * round;
      const apply = (machine: CacheStateMachine, ...commands: Command[]): readonly Reply[] =>
        machine.apply({ data: encodeLogEntry({ stampMs, commands }) });
      const writes = Array.from({ length: 1 + random.scheduler.below(30) }, random.write).filter(
        (one) => !usesOrder(one),
      );
      const expected = apply(direct, ...writes);
      apply(overlaid);
      const overlay = new Overlay((key) => overlaid.read(key), stampMs, overlaid.store, {
        reportsEachWrite: seed % 2 === 0,
      });
      const replies = overlaid.store.attempt(() => writes.map((write) => overlay.apply(write)));
      const { checks, writes: recorded } = overlay;
      const [reply] = apply(overlaid, { type: CommandType.transaction, checks, writes: recorded, atomic: atomically });
      const about = `seed ${seed}, round ${round}`;
      assert.ok(
        reply!.results!.every(({ type }) => type === ReplyType.ok || type === ReplyType.notFound),
        about,
      );
      const said = ({ type, count, value }: Reply): unknown => [type, count, value && hex(value)];
      assert.deepEqual(replies.map(said), expected.map(said), about);
      assert.deepEqual(contentOf(overlaid), contentOf(direct), about);
    }
  }
});
