import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { systemClock } from '#base';
import { type Message, MessageType, makeMessage } from '#raft';
import { BusyLinks } from './busy-links.ts';

const nonces = { dialNonce: Uint8Array.of(1), answerNonce: Uint8Array.of(2) };

function endOf(t: TestContext, side: 'dial' | 'answer') {
  const written: Buffer[] = [];
  const heard: Message[] = [];
  const stream = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _, done) => {
      written.push(Buffer.from(chunk));
      done();
    },
  });
  const links = new BusyLinks({
    keys: () => [new Uint8Array(32)],
    onMessages: (_, messages) => heard.push(...messages),
    clock: systemClock,
  });
  links.add(2, stream as Socket, nonces, side);
  t.after(() => links.close());
  return { links, stream, written, heard };
}

test('an announcement is accepted once, and not if it is repeated, changed or sent back', (t) => {
  const sender = endOf(t, 'dial');
  sender.links.send(makeMessage(MessageType.heartbeat, 2, { from: 1, term: 5, reject: true }));
  const frame = sender.written[0]!;
  const changed = Buffer.from(frame);
  changed[changed.length - 1]! ^= 1;
  for (const [receiver, frames, terms] of [
    [endOf(t, 'answer'), [frame, frame], [5]],
    [endOf(t, 'answer'), [changed], []],
    [sender, [frame], []],
  ] as const) {
    for (const one of frames) receiver.stream.emit('data', Buffer.from(one));
    assert.deepEqual(
      receiver.heard.map(({ term }) => term),
      terms,
    );
    assert.ok(receiver.stream.destroyed);
  }
});
