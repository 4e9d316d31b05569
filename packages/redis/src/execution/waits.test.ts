import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type Collection, CollectionType, item, noBytes, utf8 } from '@dcache/base';
import {
  type Command,
  itemsValue,
  noReply,
  nullArray,
  type Reply,
  ReplyType,
  type RespReply,
  type TransactionCommand,
} from '@dcache/protocol/commands';
import type { Change } from '@dcache/state';
import type { RespClient, RespServer } from '../command/command.js';
import { commands } from '../connection/table.js';
import { Waits } from './waits.js';

const { list } = CollectionType;

/** A server with one list of this length, whose writes are answered by the test. */
function server(): {
  readonly waits: Waits;
  size: number;
  nowMs: number;
  readonly taken: ((element: string | undefined) => void)[];
  readonly written: Command[];
  readonly timers: (() => void)[];
  wait(...words: string[]): { readonly client: RespClient; readonly reply: Promise<RespReply> };
  change(): Promise<void>;
} {
  let listener: ((change: Change) => void) | undefined;
  const state = {
    size: 0,
    nowMs: 0,
    taken: [] as ((element: string | undefined) => void)[],
    written: [] as Command[],
    timers: [] as (() => void)[],
    waits: new Waits(() => parts as unknown as RespServer),
    wait: (...words: string[]) => {
      const command = commands.get(words[0]!)!;
      const plan = command.kind === 'change' ? command.toPlan?.(words.map(utf8)) : undefined;
      assert.ok(plan);
      const client = { openRoom: () => ({ hold: () => {} }) } as unknown as RespClient;
      return { client, reply: state.waits.wait(plan, client) };
    },
    change: async () => {
      listener?.({ kind: 'set', key: utf8('k') } as Change);
      await nextTurn();
      await nextTurn();
    },
  };
  const find = (): unknown =>
    state.size > 0 ? { collection: { type: list, size: state.size } as Collection } : undefined;
  const parts = {
    cache: {
      look: async (_: unknown, look: (find: () => unknown) => unknown) => look(find),
      listen: (one: typeof listener) => {
        listener = one;
        return () => {};
      },
      write: async (command: Command) => void state.written.push(command),
    },
    clock: {
      monotonicMs: () => state.nowMs,
      after: (_: number, run: () => void) => {
        state.timers.push(run);
        return () => {};
      },
    },
    tracking: {
      write: () =>
        new Promise<Reply>((resolve) =>
          state.taken.push((element) => {
            const items = element === undefined ? [] : [item(noBytes, utf8(element))];
            resolve({ type: ReplyType.ok, revision: 1, count: items.length, value: itemsValue(items, list) });
          }),
        ),
    },
  };
  return state;
}

/** The texts of an array reply. */
const texts = async (reply: Promise<RespReply>): Promise<readonly string[]> =>
  ((await reply) as readonly Uint8Array[]).map((one) => Buffer.from(one).toString());

test('an item that was taken for a client that has disconnected meanwhile returns to its place', async () => {
  const state = server();
  const { client, reply } = state.wait('blpop', 'k', '0');
  state.size = 1;
  await state.change();
  client.waiting!.leave('disconnected');
  state.taken[0]!('job');
  assert.equal(await reply, noReply);
  assert.equal(state.written.length, 1);
  const [{ atomic, writes }] = state.written as [TransactionCommand];
  assert.ok(atomic?.mayExceed, 'a full cache does not refuse it');
  const [back] = writes as unknown as [
    { update: { event: string; operation: { at: number; elements: Uint8Array[] } } },
  ];
  assert.equal(back.update.event, 'lpush');
  assert.deepEqual([back.update.operation.at, back.update.operation.elements], [0, [utf8('job')]]);
});

test('a client continues to wait if another node was faster, and keeps its place', async () => {
  const state = server();
  const first = state.wait('blpop', 'k', '0');
  const second = state.wait('blpop', 'k', '0');
  await nextTurn();
  state.size = 1;
  await state.change();
  assert.equal(state.taken.length, 1);
  state.taken[0]!(undefined);
  await nextTurn();
  await state.change();
  state.taken[1]!('job');
  assert.deepEqual(await texts(first.reply), ['k', 'job']);
  assert.ok(second.client.waiting);
});

test('a timeout does not lose an item that is on its way', async () => {
  const state = server();
  const [lucky, late] = [state.wait('blpop', 'k', '1'), state.wait('blpop', 'k', '1')];
  await nextTurn();
  state.size = 1;
  await state.change();
  for (const run of state.timers) run();
  assert.equal(await late.reply, nullArray);
  state.taken[0]!('job');
  assert.deepEqual(await texts(lucky.reply), ['k', 'job']);
  const gone = state.wait('blpop', 'none', '0');
  gone.client.waiting!.leave('disconnected');
  assert.equal(await gone.reply, noReply);
});

test('an item is either sent or returned, whenever and however the wait ends', async () => {
  for (const [reason, wasThere, afterMs, isSent] of [
    ['closing', false, 0, true],
    ['closing', true, 0, true],
    ['end-of-input', true, 0, true],
    ['end-of-input', true, 2_000, false],
    ['end-of-input', false, 0, false],
    ['disconnected', true, 0, false],
  ] as const) {
    const state = server();
    state.size = Number(wasThere);
    const { client, reply } = state.wait('blpop', 'k', '0');
    await nextTurn();
    state.size = 1;
    await state.change();
    state.nowMs = afterMs;
    client.waiting!.leave(reason);
    state.taken[0]!('job');
    const about = `${reason} after ${afterMs} ms, ${wasThere ? 'with' : 'without'} an item at first`;
    assert.deepEqual([(await reply) !== noReply, state.written.length], [isSent, Number(!isSent)], about);
  }
});

test('a client that has ended its input does not wait if there is nothing', async () => {
  for (const size of [0, 1]) {
    const state = server();
    state.size = size;
    const { client, reply } = state.wait('blpop', 'k', '0');
    client.waiting!.leave('end-of-input');
    await nextTurn();
    // A client of another node was faster.
    state.taken[0]?.(undefined);
    assert.equal(await reply, noReply);
  }
});
