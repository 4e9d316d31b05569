import assert from 'node:assert/strict';
import { test } from 'node:test';
import { systemClock } from '#base';
import { until } from '#testing';
import type { Bus, BusHandlers } from '../bus/bus.ts';

/** Records the calls that a bus makes. */
export interface Heard {
  readonly bus: Bus;
  readonly messages: string[];
  readonly connected: Set<string>;
  peers: readonly string[];
}

export async function listen(bus: Bus, id = 'a'): Promise<Heard> {
  const heard: Heard = { bus, messages: [], connected: new Set(), peers: [] };
  const handlers: BusHandlers = {
    message: (from, bytes) => heard.messages.push(`${from}: ${Buffer.from(bytes).toString()}`),
    peers: (ids) => {
      heard.peers = [...ids].sort();
    },
    connected: (peer) => heard.connected.add(peer),
    alone: () => {},
    member: () => {},
    error: () => {},
  };
  await bus.start(handlers, { id, cluster: 'test', maxQueueBytes: 16 << 20, clock: systemClock });
  return heard;
}

/**
 * The tests that every bus must pass. `make` returns a function that creates buses with the ids `a`, `b` and `c`. They
 * must find each other when they are started.
 */
export function testBus(name: string, make: () => Promise<((id: string) => Promise<Bus>) | Error>): void {
  test(`${name}: members find each other, and messages reach their receivers unchanged`, {
    timeout: 60_000,
  }, async () => {
    const open = await make();
    assert.ok(!(open instanceof Error));
    const all = [
      await listen(await open('a'), 'a'),
      await listen(await open('b'), 'b'),
      await listen(await open('c'), 'c'),
    ];
    const [a, b, c] = all as [Heard, Heard, Heard];
    await until('all can send to all', () => all.every(({ connected }) => connected.size === 2));
    assert.deepEqual(
      [a.peers, b.peers, c.peers],
      [
        ['b', 'c'],
        ['a', 'c'],
        ['a', 'b'],
      ],
    );
    assert.deepEqual(
      a.bus
        .members()
        .map(({ id }) => id)
        .sort(),
      ['a', 'b', 'c'],
    );
    a.bus.broadcast(Buffer.from('to all'));
    b.bus.send('c', Buffer.from('to c'));
    b.bus.send('nobody', Buffer.from('to nobody'));
    const large = 'x'.repeat(3_000_000);
    c.bus.send('a', Buffer.from(large));
    await until('all arrived', () => a.messages.length === 1 && b.messages.length === 1 && c.messages.length === 2);
    assert.deepEqual(b.messages, ['a: to all']);
    assert.deepEqual([...c.messages].sort(), ['a: to all', 'b: to c']);
    assert.ok(a.messages[0] === `c: ${large}`);

    await c.bus.stop(2_000);
    await until('it is seen to have left', () => a.peers.length === 1 && b.peers.length === 1);
    assert.deepEqual(a.peers, ['b']);
    await Promise.all([a.bus.stop(500), b.bus.stop(500)]);
  });
}
