import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { HandClock, until } from '#testing';
import { FrameType, Setting } from './core/frame.ts';
import { type ClientState, KeepaliveWatch } from './keepalive.ts';
import { frame, framesOf, hello, literal, postHeaders, u32 } from './test/connection.ts';
import { cleanups, message, start } from './test/server.ts';

/**
 * The result of each tick. A row contains the bytes that were received and accepted until then, and whether more are
 * waiting.
 */
function statesOf(...rows: (readonly [received: number, accepted: number, isWaiting?: boolean])[]): ClientState[] {
  const watch = new KeepaliveWatch(10_000, 3);
  return rows.map(([received, accepted, isWaiting = false]) => watch.tick(received, accepted, isWaiting));
}

test('after three silent ticks, the client gets a PING, and one tick later it is dead; any received or accepted byte resets this', () => {
  const silent = [1, 1] as const;
  assert.deepEqual(statesOf(silent, silent, silent, silent, silent), ['alive', 'alive', 'alive', 'needs-ping', 'dead']);
  const reading = Array.from({ length: 50 }, (_, i) => [1, i, true] as const);
  assert.ok(statesOf(...reading).every((state) => state === 'alive'));
  const unread = Array.from({ length: 50 }, (_, i) => [1, i] as const);
  assert.ok(
    statesOf(...unread).includes('dead'),
    'data that the operating system buffers does not prove that the client is alive',
  );
  assert.deepEqual(statesOf(silent, silent, silent, silent, [2, 1], silent), [
    'alive',
    'alive',
    'alive',
    'needs-ping',
    'alive',
    'alive',
  ]);
});

test('a client with megabytes to read before the PING gets more time, but not unlimited', () => {
  const rows = Array.from({ length: 60 }, () => [1, 4_000_000] as const);
  const states = statesOf([1, 0], ...rows);
  assert.equal(states.indexOf('needs-ping'), 3);
  // 4,000,000 bytes at 32 KiB per second take 122 seconds.
  assert.equal(states.indexOf('dead'), 3 + 12 + 1);
});

test('a slow client with large windows receives everything, however late it answers PINGs; one that stops reading is disconnected', async () => {
  const clock = new HandClock();
  const { port, server } = await start({ clock, maxMessageBytes: 50_000_000 });
  const spread = Buffer.concat([
    postHeaders.subarray(0, 2),
    literal(':path', '/test.Echo/Spread'),
    literal('content-type', 'application/grpc'),
  ]);
  const request = frame(FrameType.data, 1, 1, message(Buffer.concat([u32(30), u32(1_000_000)])));
  const dial = async () => {
    const socket = connect(port, '127.0.0.1');
    cleanups.push(() => socket.destroy());
    socket.write(
      Buffer.concat([
        hello([Setting.initialWindowSize, 2 ** 30]),
        frame(FrameType.windowUpdate, 0, 0, u32(2 ** 30)),
        frame(FrameType.headers, 4, 1, spread),
        request,
      ]),
    );
    await once(socket, 'readable');
    return socket;
  };
  const slow = await dial();
  const stopped = await dial();
  const parts: Buffer[] = [];
  let bytes = 0;
  // The client reads 400 kB per second according to the server's clock, and answers no PINGs.
  for await (const part of slow as AsyncIterable<Buffer>) {
    parts.push(part);
    bytes += part.length;
    if (bytes > 30_000_000) break;
    clock.pass((part.length / 400_000) * 1_000);
  }
  assert.ok(bytes > 30_000_000, `cut off after ${bytes} bytes`);
  assert.equal(framesOf(parts).filter(({ type }) => type === FrameType.goAway).length, 0);
  // The longest grace period is 512 seconds: 16 MiB of buffered data at 32 KiB per second.
  for (let tick = 0; tick < 60; tick++) clock.pass(10_000);
  // The client sees the disconnect only after it has drained its socket.
  stopped.resume();
  await until('the stalled client is disconnected', () => stopped.closed);
  assert.ok(server.connections <= 1);
});
