import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { type Clock, systemClock, utf8 } from '@dcache/base';
import { decodeRelayMessages, encodeRelayMessages, RelayTopic } from '@dcache/protocol/commands';
import { HandClock, turn } from '@dcache/testing';
import { Relay } from './relay.js';

const say = (text: string) => ({ topic: RelayTopic.publish, parts: [utf8(text)] });

/** A relay to two members, of which some are connected, and what each was sent. */
function relayTo(linked: Set<number>) {
  const sent: string[] = [];
  const relay = new Relay({
    sendInOrder: (to, _, payload) => {
      if (!linked.has(to)) return 'no-link';
      for (const { parts } of decodeRelayMessages(payload)) sent.push(`${to} ${Buffer.from(parts[0]!).toString()}`);
      return 'sent';
    },
    others: () => [1, 2],
    clock: systemClock,
  });
  return { relay, sent };
}

/** A relay and those of its two members. `pass` lets a member receive its frames and answer them. */
function threeRelays(clock: Clock) {
  const linked = new Set([1, 2]);
  const frames: Uint8Array[][] = [[], [], []];
  const heard: string[] = [];
  const sender = new Relay({
    sendInOrder: (to, _, payload) => (linked.has(to) && frames[to]!.push(payload) ? 'sent' : 'no-link'),
    others: () => [1, 2],
    clock,
  });
  const pass = async (id: number): Promise<void> => {
    const member = new Relay({ sendInOrder: () => 'no-link', others: () => [], clock });
    member.onMessage = ({ parts }) => void heard.push(`${id} ${Buffer.from(parts[0]!)}`);
    for (const frame of frames[id]!.splice(0))
      member.receive(frame, (_, answer) => {
        sender.receive(answer, () => true);
        return true;
      });
    await turn();
  };
  const confirm = async (): Promise<{ isDone: boolean }> => {
    const state = { isDone: false };
    void sender.confirm()!.then(() => Object.assign(state, { isDone: true }));
    await turn();
    return state;
  };
  return { sender, heard, pass, linked, confirm };
}

describe('messages outside of the log', () => {
  test('wait for a connection, and stay in order', async () => {
    const linked = new Set<number>([1]);
    const { relay, sent } = relayTo(linked);
    relay.send(say('a'));
    await new Promise((resolve) => setImmediate(resolve));
    relay.send(say('b'));
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual(sent, ['1 a', '1 b']);
    linked.add(2);
    relay.linkUp(2);
    assert.deepEqual(sent, ['1 a', '1 b', '2 a', '2 b']);
  });

  test('are confirmed when the other nodes have them, also over a connection that opens later', async () => {
    const { sender, heard, pass, linked, confirm } = threeRelays(new HandClock());
    linked.delete(2);
    sender.send(say('a'));
    const state = await confirm();
    await pass(1);
    assert.deepEqual([heard, state.isDone], [['1 a'], false]);
    linked.add(2);
    sender.linkUp(2);
    await pass(2);
    assert.deepEqual([heard, state.isDone], [['1 a', '2 a'], true]);
  });

  test('wait only once for a frozen node, and again after it has answered in time', async () => {
    const clock = new HandClock();
    const { pass, confirm } = threeRelays(clock);
    const first = await confirm();
    await pass(1);
    assert.equal(first.isDone, false);
    clock.pass(250);
    await turn();
    assert.equal(first.isDone, true);
    const second = await confirm();
    await pass(1);
    assert.equal(second.isDone, true);
    await pass(2);
    const third = await confirm();
    await pass(1);
    assert.equal(third.isDone, false);
  });

  test('have fixed bytes, which later versions can read', () => {
    const bytes = encodeRelayMessages([{ topic: RelayTopic.publish, parts: [utf8('a'), utf8('bc')] }]);
    assert.equal(Buffer.from(bytes).toString('hex'), '0101000201610262' + '63');
  });
});
