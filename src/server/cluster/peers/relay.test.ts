import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { systemClock, utf8 } from '#base';
import { decodeRelayMessages, encodeRelayMessages, RelayTopic } from '#protocol/commands';
import { Relay } from './relay.ts';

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

  test('have fixed bytes, which later versions can read', () => {
    const bytes = encodeRelayMessages([{ topic: RelayTopic.publish, parts: [utf8('a'), utf8('bc')] }]);
    assert.equal(Buffer.from(bytes).toString('hex'), '0101000201610262' + '63');
  });
});
