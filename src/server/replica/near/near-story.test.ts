import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, SeededRandom, utf8 } from '#base';
import { CommandType, DcacheError, type NearCacheRequest, type NearCacheResponse, type Reply } from '#protocol';
import { del, Machine, set } from '#state/testing';
import { HandClock, seedCount } from '#testing';
import { LogTime } from '../../log/log-time.ts';
import { WriteBatcher } from '../../log/write-batcher.ts';
import type { NearCache } from './near-cache.ts';
import { NearCaches } from './near-caches.ts';

interface Entry {
  readonly data: Uint8Array;
  readonly resolve: (replies: readonly Reply[]) => void;
  readonly reject: (error: Error) => void;
}

const keys = ['a', 'b', 'c'];
const pass = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A client that follows the rules of the real one. Messages to and from the leader have a random delay. */
class Client {
  readonly up: NearCacheRequest[] = [];
  readonly down: NearCacheResponse[] = [];
  readonly fills: { readonly key: string; isVoid: boolean; answer?: { value: string | undefined; keep: boolean } }[] =
    [];
  readonly held = new Map<string, string>();
  readonly cache: NearCache;
  freshUntilMs = Number.NEGATIVE_INFINITY;
  readonly #asked: number[] = [0];
  readonly #clock: HandClock;

  constructor(near: NearCaches, clock: HandClock) {
    this.#clock = clock;
    this.cache = near.open({ send: (news) => void this.down.push(news), end: () => {} });
  }

  ask(): void {
    this.up.push({ leaseRequestId: this.#asked.push(this.#clock.monotonicMs()) - 1, acknowledgedId: 0 });
  }

  hear({
    leaseRequestId: ask = 0,
    leaseMs = 0,
    invalidationId: number = 0,
    keys: forgotten = [],
    isAll = false,
  }: NearCacheResponse): void {
    for (const key of isAll ? keys : forgotten.map(fromUtf8)) {
      this.held.delete(key);
      for (const fill of this.fills) if (fill.key === key) fill.isVoid = true;
    }
    if (number !== 0) this.up.push({ leaseRequestId: 0, acknowledgedId: number });
    if (ask !== 0) this.freshUntilMs = Math.max(this.freshUntilMs, this.#asked[ask]! + leaseMs);
  }
}

/** Runs a random sequence of events. Returns how often a cached value was available. */
async function tell(seed: number): Promise<number> {
  const random = new SeededRandom(seed);
  const below = (max: number): number => Math.floor(random.next() * max);
  const clock = new HandClock();
  const machine = new Machine();
  const log: Entry[] = [];
  const commit = new WriteBatcher(
    (data) => new Promise((resolve, reject) => void log.push({ data, resolve, reject })),
    new LogTime(clock),
    1_048_576,
    { near: { admit: (command) => near.admit(command) } },
  );
  const near = new NearCaches({
    grantLease: () => below(300),
    isLeader: () => true,
    settle: () => commit.append({ type: CommandType.touch, keys: [] }),
    readStore: async (_, read) => read((key) => machine.inner.read(key)),
    clock,
  });
  machine.inner.onChange = ({ key }) => near.onKeyChanged(key);
  let index = 0;
  let usable = 0;
  let written = 0;
  const clients: Client[] = [];
  const steps: (() => unknown)[] = [
    () => clients.length < 3 && clients.push(new Client(near, clock)),
    () => {
      const command = random.next() < 0.05 ? { type: CommandType.clear } : set(keys[below(3)]!, `${++written}`);
      commit.append(random.next() < 0.2 ? del(keys[below(3)]!) : command).catch(() => {});
    },
    () => {
      const entry = log.shift();
      entry?.resolve(machine.inner.apply({ data: entry.data, index: ++index }));
    },
    // The entry remains in the log and will be applied, but its outcome is reported as unknown.
    () => random.next() < 0.1 && log[below(log.length)]?.reject(new DcacheError('unknown-outcome', 'too late')),
    () => clock.pass(below(random.next() < 0.1 ? 400 : 20)),
  ];
  const ofClient: ((client: Client) => unknown)[] = [
    (client) => client.ask(),
    (client) => client.up.length > 0 && client.cache.receive(client.up.shift()!),
    (client) => client.down.length > 0 && client.hear(client.down.shift()!),
    (client) => client.fills.length < 4 && client.fills.push({ key: keys[below(3)]!, isVoid: false }),
    async (client) => {
      const fill = client.fills[below(client.fills.length)];
      if (!fill || fill.answer) return;
      const { found, keep } = await near.read(client.cache.id, utf8(fill.key), {});
      fill.answer = { value: found && fromUtf8(found.value), keep };
    },
    (client) => {
      const at = client.fills.findIndex(({ answer }) => answer !== undefined);
      const [fill] = at === -1 ? [] : client.fills.splice(at, 1);
      if (fill?.answer?.keep && !fill.isVoid) client.held.set(fill.key, fill.answer.value!);
    },
    // The client may use its cached values until its lease expires.
    (client) => random.next() < 0.02 && near.close(client.cache),
  ];
  for (let step = 0; step < 600; step++) {
    const client = clients[below(clients.length)];
    if (client && random.next() < 0.75) await ofClient[below(ofClient.length)]!(client);
    else steps[below(steps.length)]!();
    if (random.next() < 0.5) await pass();
    for (const { held, freshUntilMs } of clients) {
      if (clock.monotonicMs() >= freshUntilMs) continue;
      for (const [key, value] of held) {
        assert.equal(value, machine.get(key), `seed ${seed}, step ${step}: ${key}`);
        usable++;
      }
    }
    if (random.next() < 0.01) clients.splice(below(clients.length), 1).forEach((one) => void near.close(one.cache));
  }
  return usable;
}

test('a cached value that may be used is always current, in any order of messages, writes and time', async () => {
  let usable = 0;
  for (let seed = 1; seed <= seedCount(300); seed++) usable += await tell(seed);
  assert.ok(usable > seedCount(5_000), `${usable}`);
});
