import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { Flag, FrameType, Setting } from './core/frame.ts';
import { type Frame, frame, framesOf, hello, literal } from './test/connection.ts';
import { cleanups, http2, message, raw, start } from './test/server.ts';

const { headers, data, resetStream } = FrameType;

test('a request without gRPC gets a text with the allowed methods and types: 405 with Allow, or 415, each with a Date', async () => {
  const { port } = await start();
  const session = http2(port);
  for (const method of ['GET', 'PUT', 'DELETE']) {
    const { response, body } = await raw(session, { ':method': method, ':path': '/k' }, Buffer.alloc(0));
    assert.equal(response[':status'], 405);
    assert.equal(response.allow, 'POST');
    assert.match(String(body), new RegExp(`^${method} is not supported over HTTP/2, .* use POST\n$`));
    assert.equal(response['content-length'], String(body.length));
    assert.ok(Math.abs(Date.parse(response.date!) - Date.now()) < 60_000, response.date);
  }
  const type = await raw(session, { 'content-type': 'text/plain', ':path': '/k' }, Buffer.from('x'));
  assert.equal(type.response[':status'], 415);
  assert.match(String(type.body), /"text\/plain"; .* application\/grpc\n$/);
  const head = await raw(session, { ':method': 'HEAD', ':path': '/k' }, Buffer.alloc(0));
  assert.deepEqual([head.response[':status'], head.body.length], [405, 0]);
  const call = await raw(session, { ':path': '/test.Echo/Unary' }, message(Buffer.from('x')));
  assert.ok(call.response.date, 'a call too');
});

/** Sends these frames, and returns the response up to the first frame of `type`. */
async function answer(port: number, type: number, ...sent: Buffer[]): Promise<Frame> {
  const socket = connect(port, '127.0.0.1');
  cleanups.push(() => socket.destroy());
  socket.write(Buffer.concat(sent));
  for (let got = Buffer.alloc(0); ;) {
    got = Buffer.concat([got, (await once(socket, 'data'))[0] as Buffer]);
    const found = framesOf([got]).find((one) => one.type === type);
    if (found) return found;
  }
}

const request = (method: string): Buffer =>
  Buffer.concat([literal(':method', method), literal(':scheme', 'http'), literal(':path', '/')]);

test('a request that is malformed at its end gets no earlier response (RFC 9113 §8.1.1)', async () => {
  const { port } = await start();
  const open = (...more: Buffer[]): Buffer =>
    frame(headers, Flag.endHeaders, 1, Buffer.concat([request('POST'), ...more]));
  for (const rest of [
    [open(literal('content-length', '1')), frame(data, Flag.endStream, 1, Buffer.from('test'))],
    [open(), frame(data, 0, 1, Buffer.from('test')), frame(headers, Flag.endHeaders, 1, literal('x-test', 'ok'))],
  ])
    assert.equal((await answer(port, resetStream, hello(), ...rest)).payload.readUInt32BE(0), 1);
});

test("the text of a refusal respects the client's windows, like any body (RFC 9113 §6.9.1)", async () => {
  const { port } = await start();
  const get = frame(headers, Flag.endHeaders | Flag.endStream, 1, request('GET'));
  const { payload } = await answer(port, data, hello([Setting.initialWindowSize, 1]), get);
  assert.equal(payload.toString(), 'G');
});
