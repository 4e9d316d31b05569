import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { ownerOf } from '../locks/owner.ts';
import { PeerWatch } from '../locks/peer-watch.ts';
import { FillLeases, type LeaseResponse } from './fill-leases.ts';
import { decodeLease, LeaseOutcome, LeaseWait, tierLeasePrefix } from './lease.ts';

/** Several desks. The test controls their messages and their time. */
class Coordinators {
  readonly desks = new Map<string, FillLeases>();
  readonly #watches = new Map<string, PeerWatch>();
  readonly clock = new HandClock();
  /** Pings have no bytes. */
  wire: { from: string; to: string; bytes: Uint8Array | undefined }[] = [];
  /** Nodes that neither receive nor send. */
  readonly dead = new Set<string>();
  readonly silent: string[] = [];

  constructor(names: readonly string[]) {
    for (const node of names) {
      const watch = new PeerWatch({
        clock: this.clock,
        // As the replicator does: any peer that gets this answers.
        ping: (to) => this.wire.push({ from: node, to, bytes: undefined }),
        onSilent: (peer) => this.silent.push(`${peer} for ${node}`),
      });
      this.#watches.set(node, watch);
      this.desks.set(
        node,
        new FillLeases({
          node,
          clock: this.clock,
          watch,
          send: (to, bytes) => this.wire.push({ from: node, to, bytes: bytes.slice() }),
          recordOf: () => undefined,
          mergeRecord: () => {},
          expiredOf: () => ({ stamp: 1, graceMs: 0 }),
        }),
      );
    }
    this.live(names);
  }

  live(names: readonly string[]): void {
    for (const [name, leases] of this.desks) {
      const others = names.filter((other) => other !== name);
      this.#watches.get(name)!.setPeers(others);
      leases.setPeers(others);
    }
  }

  deliver(): void {
    while (this.wire.length > 0)
      for (const { from, to, bytes } of this.wire.splice(0)) {
        if (this.dead.has(from) || this.dead.has(to)) continue;
        if (bytes === undefined) this.#watches.get(from)!.answered(to);
        else this.desks.get(to)!.step(from, decodeLease(bytes));
      }
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= 50) {
      this.clock.pass(Math.min(50, left));
      this.deliver();
    }
  }

  /** Requests a lease, and records the answer. */
  ask(node: string, leaseMs = 30_000, space = ''): { answer: LeaseResponse | undefined } {
    const noted: { answer: LeaseResponse | undefined } = { answer: undefined };
    this.desks
      .get(node)!
      .acquire(space, 'k', leaseMs, LeaseWait.yes)
      .then((answer) => {
        noted.answer = answer;
      });
    return noted;
  }
}

const names = ['a', 'b', 'c'];
const owner = ownerOf('', 'k', names);
const [first, second] = names.filter((name) => name !== owner) as [string, string];

test('one node gets the lease, and the others wait for the value', async () => {
  const desks = new Coordinators(names);
  const asks = [desks.ask(first), desks.ask(second), desks.ask(owner)];
  desks.deliver();
  await turn();
  assert.equal(asks.filter(({ answer }) => answer === 'granted').length, 1);
  assert.equal(asks.filter(({ answer }) => answer === undefined).length, 2);
  const granted = [first, second, owner][asks.findIndex(({ answer }) => answer === 'granted')]!;
  desks.desks.get(granted)!.release('', 'k', LeaseOutcome.stored);
  desks.deliver();
  await turn();
  assert.deepEqual(asks.map(({ answer }) => answer).sort(), ['granted', 'stored', 'stored']);
});

test('if the holder fails or dies, the next waiting node gets the lease', async () => {
  for (const end of ['fails', 'dies'] as const) {
    const desks = new Coordinators(names);
    const one = desks.ask(first);
    desks.deliver();
    const two = desks.ask(second);
    desks.deliver();
    await turn();
    assert.deepEqual([one.answer, two.answer], ['granted', undefined]);
    if (end === 'fails') desks.desks.get(first)!.release('', 'k', LeaseOutcome.passOn);
    else desks.desks.get(owner)!.setPeers([second]);
    desks.deliver();
    await turn();
    assert.equal(two.answer, 'granted', end);
  }
});

test('a node fills by itself if the coordinator of the key dies', async () => {
  const desks = new Coordinators(names);
  const one = desks.ask(first);
  desks.wire = [];
  desks.desks.get(first)!.setPeers([second]);
  await turn();
  assert.equal(one.answer, 'alone');
});

test('lost requests and lost answers are repeated', async () => {
  const desks = new Coordinators(names);
  const one = desks.ask(first);
  desks.wire = [];
  desks.pass(600);
  await turn();
  assert.equal(one.answer, 'granted');
  desks.desks.get(first)!.release('', 'k', LeaseOutcome.stored);
  desks.deliver();
  const two = desks.ask(second);
  const [question] = desks.wire.splice(0);
  desks.desks.get(owner)!.step(second, decodeLease(question!.bytes!));
  desks.wire = [];
  await turn();
  assert.equal(two.answer, undefined);
  desks.pass(600);
  await turn();
  assert.equal(two.answer, 'granted');
});

test('an expired lease frees the waiting nodes; if a release is lost, the value frees them', async () => {
  const desks = new Coordinators(names);
  desks.ask(first, 5_000);
  desks.deliver();
  const two = desks.ask(second);
  desks.deliver();
  desks.pass(5_000);
  await turn();
  assert.equal(two.answer, 'alone');

  const others = new Coordinators(names);
  others.ask(first);
  others.deliver();
  const waiting = others.ask(second);
  others.deliver();
  others.desks.get(owner)!.onValueStored('', 'k');
  others.deliver();
  await turn();
  assert.equal(waiting.answer, 'stored');
});

test('a node fills by itself if the coordinator of the key does not answer, and at once the next time', async () => {
  const desks = new Coordinators(names);
  desks.dead.add(owner);
  const one = desks.ask(first, 2_000);
  desks.pass(450);
  await turn();
  assert.equal(one.answer, undefined);
  desks.pass(100);
  await turn();
  assert.equal(one.answer, 'alone');
  assert.deepEqual(desks.silent, [`${owner} for ${first}`]);
  desks.desks.get(first)!.release('', 'k', LeaseOutcome.stored);
  const two = desks.ask(first, 2_000);
  desks.pass(50);
  await turn();
  assert.equal(two.answer, 'granted');
});

test('a node that holds a lease and does not answer loses it to the next one', async () => {
  const desks = new Coordinators(names);
  desks.ask(first);
  desks.deliver();
  const two = desks.ask(second);
  desks.deliver();
  desks.dead.add(first);
  desks.pass(1_100);
  await turn();
  assert.equal(two.answer, 'granted');
});

test('a node waits for a slow filler of another node that answers', async () => {
  const desks = new Coordinators(names);
  desks.ask(first);
  desks.deliver();
  const two = desks.ask(second);
  desks.pass(20_000);
  await turn();
  assert.equal(two.answer, undefined);
  assert.deepEqual(desks.silent, []);
});

test('a lease is returned to its coordinator, though the members have changed since', async () => {
  const desks = new Coordinators(names);
  const one = desks.ask(first);
  desks.deliver();
  await turn();
  assert.equal(one.answer, 'granted');
  const two = desks.ask(second);
  desks.deliver();
  // The first node knows another member, which would now coordinate the key.
  const newcomer = Array.from({ length: 100 }, (_, i) => `n${i}`).find(
    (name) => ownerOf('', 'k', [...names, name]) === name,
  )!;
  desks.desks.get(first)!.setPeers([owner, second, newcomer]);
  desks.desks.get(first)!.release('', 'k', LeaseOutcome.passOn);
  desks.deliver();
  await turn();
  assert.equal(two.answer, 'granted');
});

test('a lease that is granted to a late copy of a request does not block the others', async () => {
  const desks = new Coordinators(names);
  desks.ask(first);
  const [question] = desks.wire;
  desks.deliver();
  await turn();
  desks.desks.get(first)!.release('', 'k', LeaseOutcome.passOn);
  desks.deliver();
  desks.wire.push(question!);
  desks.deliver();
  const two = desks.ask(second);
  desks.deliver();
  await turn();
  assert.equal(two.answer, 'granted');
});

test('a repeated grant does not return a lease that is in use', async () => {
  const desks = new Coordinators(names);
  const one = desks.ask(first);
  desks.wire.push(desks.wire[0]!);
  desks.deliver();
  const two = desks.ask(second);
  desks.deliver();
  await turn();
  assert.deepEqual([one.answer, two.answer], ['granted', undefined]);
});

test("a repeated grant does not end the lease of the node's next request", async () => {
  const desks = new Coordinators(names);
  const leases = desks.desks.get(first)!;
  desks.ask(first);
  const [question] = desks.wire;
  desks.deliver();
  desks.desks.get(owner)!.step(first, decodeLease(question!.bytes!));
  leases.release('', 'k', LeaseOutcome.passOn);
  const next = desks.ask(first);
  desks.deliver();
  await turn();
  assert.deepEqual([next.answer, desks.desks.get(owner)!.holderOf('', 'k')], ['granted', first]);
});

test('a write to the store keeps waiting for a slow holder, unlike a fill', async () => {
  for (const space of ['', tierLeasePrefix]) {
    const desks = new Coordinators(names);
    desks.ask(first, 10_000, space);
    desks.deliver();
    const next = desks.ask(second, 10_000, space);
    desks.pass(9_000);
    await turn();
    assert.equal(next.answer, space === '' ? 'alone' : undefined);
  }
});

test('a lease that arrives in the same read as the reply to its request is returned', async () => {
  const desks = new Coordinators(names);
  desks.ask(first);
  desks.deliver();
  desks.ask(second);
  const [question] = desks.wire;
  desks.deliver();
  await turn();
  desks.desks.get(first)!.release('', 'k', LeaseOutcome.empty);
  desks.wire.push(question!);
  desks.deliver();
  assert.equal(desks.desks.get(owner)!.holderOf('', 'k'), undefined);
});

test('each lease is returned to the node that granted it, though the coordinator has changed', async () => {
  for (const isRequestPending of [false, true]) {
    const desks = new Coordinators(names);
    const leases = desks.desks.get(first)!;
    desks.ask(first);
    if (!isRequestPending) desks.deliver();
    await turn();
    leases.setPeers([second]);
    desks.ask(first);
    await turn();
    desks.deliver();
    await turn();
    leases.release('', 'k', LeaseOutcome.stored);
    desks.deliver();
    assert.deepEqual(
      names.map((name) => desks.desks.get(name)!.holderOf('', 'k')),
      [undefined, undefined, undefined],
    );
  }
});
