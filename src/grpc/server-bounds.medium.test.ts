import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { Metadata } from '@grpc/grpc-js';
import { SharedBudget } from '#base';
import { HandClock, turn, until } from '#testing';
import type { StreamCall } from './call.ts';
import { FrameType, Setting } from './core/frame.ts';
import { frame, framesOf, hello, literal, postHeaders, u32 } from './test/connection.ts';
import { cleanups, client, echo, http2, isStuck, message, same, spread, start, unary } from './test/server.ts';

test('a client that reads slowly slows down its stream, and the server buffers little', async () => {
  const { port, streams } = await start();
  const request = http2(port, { initialWindowSize: 1_000 }).request({
    ':method': 'POST',
    ':path': spread.path,
    'content-type': 'application/grpc',
  });
  request.pause();
  request.end(message(Buffer.concat([u32(10_000), u32(10_000)])));
  await once(request, 'response');
  const [call] = streams;
  assert.equal(call!.writableNeedDrain, true);
  assert.ok(call!.writableLength <= 16, 'sixteen messages wait, not ten thousand');
  let bytes = 0;
  request.on('data', (part: Buffer) => {
    bytes += part.length;
    if (bytes > 200_000) request.close(8);
  });
  request.resume();
  await once(call!, 'cancelled');
  assert.ok(call!.cancelled);
});

test('incomplete messages without progress are refused if others need the memory, on all connections together', async () => {
  const clock = new HandClock();
  const { port } = await start({ maxMessageBytes: 1_000_000, maxHeldBytes: 2_000_000, clock });
  const parts = Array.from({ length: 5 }, () => {
    const request = http2(port).request({ ':method': 'POST', ':path': echo.path, 'content-type': 'application/grpc' });
    request.write(message(Buffer.alloc(900_000)).subarray(0, 700_000));
    return request;
  });
  const refused: unknown[] = [];
  for (const request of parts) request.once('response', (headers) => refused.push(headers['grpc-status']));
  await until('some are refused', () => {
    clock.pass(100);
    return refused.length > 0;
  });
  assert.equal(refused[0], '8');
  for (const request of parts) request.close();
  // This call can arrive before the others end. Then it waits for memory, and a timer admits it.
  const ticks = setInterval(() => clock.pass(1), 1);
  cleanups.push(() => clearInterval(ticks));
  assert.equal((await unary(client(port), echo.path, Buffer.alloc(900_000))).length, 900_000);
  clearInterval(ticks);
});

test('cancelled calls count towards the limit until their handlers finish, so that a client cannot start any number of them', async () => {
  const { port, held } = await start({ maxCalls: 10 });
  const socket = connect(port, '127.0.0.1');
  cleanups.push(() => socket.destroy());
  const hold = Buffer.concat([
    postHeaders.subarray(0, 2),
    Buffer.from([0, 5]),
    Buffer.from(':path'),
    Buffer.from([15]),
    Buffer.from('/test.Echo/Hold'),
    Buffer.from([0, 12]),
    Buffer.from('content-type'),
    Buffer.from([16]),
    Buffer.from('application/grpc'),
  ]);
  socket.write(hello());
  for (let id = 1; id < 1_000; id += 2)
    socket.write(
      Buffer.concat([
        frame(FrameType.headers, 4, id, hold),
        frame(FrameType.data, 1, id, message(Buffer.alloc(0))),
        frame(FrameType.resetStream, 0, id, u32(8)),
      ]),
    );
  socket.write(frame(FrameType.ping, 0, 0, Buffer.from('all-read')));
  let got = Buffer.alloc(0);
  while (!got.includes('all-read')) got = Buffer.concat([got, (await once(socket, 'data'))[0] as Buffer]);
  assert.equal(held.length, 10);
  assert.ok(held.every(({ call }) => call.cancelled));
  for (const { answer } of held.splice(0)) answer(null, Buffer.alloc(0));
  socket.write(
    Buffer.concat([
      frame(FrameType.headers, 4, 1_001, hold),
      frame(FrameType.data, 1, 1_001, message(Buffer.alloc(0))),
    ]),
  );
  await until('the call is there', () => held.length > 0);
});

test('a client that does not read responses gets no more of them, and other clients are not affected', async () => {
  const { port, server, sockets } = await start({ maxMessageBytes: 5_000_000 });
  const socket = connect(port, '127.0.0.1');
  cleanups.push(() => socket.destroy());
  // The client has a large window but does not read.
  const path = Buffer.concat([
    postHeaders.subarray(0, 2),
    Buffer.from([0, 5]),
    Buffer.from(':path'),
    Buffer.from([16]),
    Buffer.from('/test.Echo/Unary'),
    Buffer.from([0, 12]),
    Buffer.from('content-type'),
    Buffer.from([16]),
    Buffer.from('application/grpc'),
  ]);
  socket.write(
    Buffer.concat([hello([Setting.initialWindowSize, 2 ** 30]), frame(FrameType.windowUpdate, 0, 0, u32(2 ** 30))]),
  );
  await until('it is connected', () => sockets.size === 1);
  socket.pause();
  const body = message(Buffer.alloc(1_000_000));
  const before = process.memoryUsage().arrayBuffers;
  let sent = 0;
  for (let id = 1; id < 400; id += 2) {
    const frames = [frame(FrameType.headers, 4, id, path)];
    for (let at = 0; at < body.length; at += 16_384)
      frames.push(frame(FrameType.data, at + 16_384 >= body.length ? 1 : 0, id, body.subarray(at, at + 16_384)));
    socket.write(Buffer.concat(frames));
    sent++;
    if (await isStuck(socket, [...sockets][0]!)) break;
  }
  assert.ok(sent < 200, 'the server stopped reading');
  assert.ok([...sockets][0]!.isPaused());
  assert.ok(process.memoryUsage().arrayBuffers - before < 200_000_000);
  const one = client(port);
  assert.equal(String(await unary(one, echo.path, Buffer.from('still here'))), 'still here');
  assert.equal(server.connections, 2);
});

/** Eighty calls of a client that has a large window but does not read. Returns what it receives after `resume`. */
async function eightyCalls(port: number): Promise<{ resume(): void; readonly parts: Buffer[] }> {
  const socket = connect(port, '127.0.0.1');
  cleanups.push(() => socket.destroy());
  const hold = Buffer.concat([
    postHeaders.subarray(0, 2),
    literal(':path', '/test.Echo/Hold'),
    literal('content-type', 'application/grpc'),
  ]);
  socket.pause();
  socket.write(
    Buffer.concat([hello([Setting.initialWindowSize, 2 ** 30]), frame(FrameType.windowUpdate, 0, 0, u32(2 ** 30))]),
  );
  for (let id = 1; id < 160; id += 2)
    socket.write(
      Buffer.concat([frame(FrameType.headers, 4, id, hold), frame(FrameType.data, 1, id, message(Buffer.alloc(0)))]),
    );
  const parts: Buffer[] = [];
  socket.on('data', (part: Buffer) => parts.push(part));
  socket.pause();
  return { resume: () => void socket.resume(), parts };
}

/** The number of streams that ended with `grpc-status: 0` in separate trailers after the message. */
function answered(parts: readonly Buffer[]): number {
  return framesOf(parts).filter(({ type, flags }) => type === FrameType.headers && flags === 5).length;
}

const bytesOf = (parts: readonly Buffer[]): number => parts.reduce((sum, { length }) => sum + length, 0);
const large: Buffer = Buffer.alloc(1_000_000);

/**
 * Answers the first forty calls with small messages, so that the server expects small ones for the others and starts
 * them all.
 */
async function fortyLeft(held: Awaited<ReturnType<typeof start>>['held']): Promise<void> {
  let count = 0;
  await until('forty are answered', () => {
    for (const { answer } of held.splice(0, 40 - count)) {
      answer(null, Buffer.alloc(1));
      count++;
    }
    return count === 40;
  });
  await until('the others are there', () => held.length === 40);
}

test('while responses are large, only as many handlers run as there is room for', async () => {
  const { port, held } = await start({ isRepeatable: () => true });
  const { resume, parts } = await eightyCalls(port);
  await until('the first are there', () => held.length >= 30);
  await turn(50);
  assert.ok(held.length <= 34, `${held.length} were begun`);
  resume();
  // Only the last check parses the received data, which is 80 MB.
  await until('every call is answered', () => {
    for (const { answer } of held.splice(0)) answer(null, large);
    return bytesOf(parts) > 80 * large.length;
  });
  await until('the last status', () => answered(parts) === 80);
});

test('large responses wait up to a limit; the others are created again later, and none fails', async () => {
  const { port, held } = await start({ isRepeatable: (path) => path.endsWith('/Hold') });
  const { resume, parts } = await eightyCalls(port);
  await fortyLeft(held);
  const kept = held.splice(0).filter(({ answer }) => answer(null, large)).length;
  assert.ok(kept >= 20 && kept <= 34, `${kept} megabytes were kept for who does not read`);
  resume();
  await until('every call is answered', () => {
    for (const { answer } of held.splice(0)) assert.equal(answer(null, large), true, 'there was room for it');
    return bytesOf(parts) > 40_000_000;
  });
  await until('the last status', () => answered(parts) === 80);
});

test('a response that cannot be created again is always kept, so that a completed operation is not reported as failed', async () => {
  const { port, held } = await start();
  const { resume, parts } = await eightyCalls(port);
  await until('all eighty calls are there', () => held.length === 80);
  for (const { answer } of held) assert.equal(answer(null, large), true);
  resume();
  await until('every call is answered', () => bytesOf(parts) > 80_000_000);
  await until('the last status', () => answered(parts) === 80);
});

test('calls that are cancelled while they wait for room end, and so does their connection', async () => {
  const { port, held, sockets, server } = await start({ isRepeatable: () => true });
  await eightyCalls(port);
  await fortyLeft(held);
  for (const { answer } of held.splice(0)) answer(null, large);
  for (const socket of sockets) socket.destroy();
  await until('the connection is gone', () => server.connections === 0);
  assert.equal(held.length, 0, 'nobody is asked again');
});

test('messages that arrive faster than the handler reads them wait in order, and none is lost', async () => {
  const { port, streams, sockets } = await start();
  const count = 30_000;
  const call = client(port).makeClientStreamRequest('/test.Echo/Slow', same, same, new Metadata(), () => {});
  for (let i = 0; i < count; i++) call.write(u32(i));
  call.end();
  await until('all of it is there', () => streams.length === 1 && [...sockets][0]!.bytesRead > count * 9);
  const [slow] = streams as [StreamCall];
  let next = 0;
  while (next < count) {
    const part = slow.read() as Buffer | null;
    if (part === null) await turn(1);
    else assert.equal(part.readUInt32BE(0), next++);
  }
  await until('its end', () => slow.read() === null && slow.readableEnded);
  assert.equal(slow.cancelled, false);
});

test('large requests above the limit wait, and so does their flow control window, and none fails', async () => {
  const { port, held } = await start();
  const one = client(port);
  const answers = Array.from({ length: 100 }, () => unary(one, '/test.Echo/Hold', large));
  await until('some are there', () => held.length >= 16);
  // A small request overtakes them.
  await unary(one, echo.path, Buffer.from('small'));
  assert.equal(held.length, 16);
  let answered = 0;
  await until('all were there', () => {
    for (const { answer } of held.splice(0)) {
      answer(null, Buffer.alloc(0));
      answered++;
    }
    assert.ok(held.length <= 16);
    return answered === 100;
  });
  await Promise.all(answers);
});

test('if one connection sends more large requests than there is memory for, they wait for each other, and none fails', async () => {
  const { port } = await start({ maxHeldBytes: 10_000_000 });
  const one = client(port);
  const body = Buffer.alloc(100_000, 'x');
  const answers = await Promise.all(Array.from({ length: 300 }, () => unary(one, echo.path, body)));
  assert.ok(answers.every(({ length }) => length === body.length));
});

test('clients that read nothing share a limit for their responses, and others are served', async () => {
  const clock = new HandClock();
  const answers = new SharedBudget({ maxBytes: 20_000_000, clock });
  const { port, held } = await start({ isRepeatable: () => true, answers, clock });
  const clients = await Promise.all(Array.from({ length: 10 }, () => eightyCalls(port)));
  const one = client(port);
  let count = 0;
  await until('no more are created', async () => {
    const before = count;
    for (let i = 0; i < 50; i++) {
      for (const { answer } of held.splice(0)) count += Number(answer(null, large));
      clock.pass(1);
      await turn(1);
    }
    return count === before;
  });
  assert.ok(answers.usedBytes > 0 && answers.usedBytes < 60_000_000, `${answers.usedBytes} bytes`);
  assert.equal(String(await unary(one, echo.path, Buffer.from('small'))), 'small');
  assert.equal(clients.length, 10);
});

test('a response is created only when all clients together have memory for it, also the first one of each', async () => {
  const clock = new HandClock();
  const answers = new SharedBudget({ maxBytes: 20_000_000, clock });
  const { port, held } = await start({ isRepeatable: () => true, answers, clock });
  const path = '/test.Echo/Hold';
  const calls = Array.from({ length: 60 }, () => unary(client(port), path, Buffer.from('x')));
  await until('all have begun', () => held.length === 60);
  let max = 0;
  let count = 0;
  while (count < 60) {
    const created = held.splice(0).filter(({ call, answer }) => {
      try {
        call.admit(large.length);
        return true;
      } catch (postponed) {
        assert.equal(answer(postponed as never), false, 'the call goes on');
        return false;
      }
    });
    max = Math.max(max, created.length);
    for (const { answer } of created) answer(null, large);
    count += created.length;
    clock.pass(1);
    await turn(1);
  }
  assert.ok(max > 0 && max <= 20, `${max} responses at once`);
  for (const answer of await Promise.all(calls)) assert.equal(answer.length, large.length);
});
