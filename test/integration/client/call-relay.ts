import { once } from 'node:events';
import { connect, constants, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { type ErrorCode, errorMetadata, errorTable } from '#protocol';

/** A unary call that has reached the relay. */
export interface RelayedCall {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** Set it to replace the server's response message. */
  edit?: (message: Buffer) => Buffer;
  /** Sends the call to the server, even if it is cancelled. Resolves after the response, which `delay` can hold. */
  forward(delay?: () => Promise<unknown>): Promise<void>;
  refuse(): void;
  /** Lets the server run the call, and then resets the stream instead of responding. */
  loseReply(): Promise<void>;
  /** Responds with an error, as a server would, or with an HTTP status, as a proxy would. */
  fail(code: ErrorCode | number): void;
}

function framed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Starts a gRPC proxy in which the test decides when each call is forwarded. Returns its address. */
export async function startRelay(
  t: TestContext,
  port: number,
  onCall: (call: RelayedCall) => unknown,
): Promise<string> {
  const upstream = connect(`http://127.0.0.1:${port}`).on('error', () => {});
  const forward = async (
    stream: ServerHttp2Stream | undefined,
    { headers, body, edit }: RelayedCall,
    delay?: () => Promise<unknown>,
  ): Promise<void> => {
    const request = upstream.request(headers).end(body);
    let trailers = {};
    request.on('trailers', (received) => (trailers = received));
    const [head] = await once(request, 'response');
    const response = await buffer(request);
    await delay?.();
    if (!stream || stream.closed) return;
    if (response.length === 0) return stream.respond(head, { endStream: true });
    stream.respond(head, { waitForTrailers: true });
    stream
      .on('wantTrailers', () => stream.sendTrailers(trailers))
      .end(edit ? framed(edit(response.subarray(5))) : response);
  };
  const server = createServer({ maxSessionMemory: 100 }).on('stream', (stream: ServerHttp2Stream, headers) => {
    const chunks: Buffer[] = [];
    stream.on('error', () => {}).on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('end', () => {
      const call: RelayedCall = {
        method: headers[':path']!.split('/')[2]!,
        headers,
        body: Buffer.concat(chunks),
        forward: (delay) => forward(stream, call, delay).catch(() => void stream.destroy()),
        refuse: () => stream.close(constants.NGHTTP2_REFUSED_STREAM),
        loseReply: () => forward(undefined, call).then(call.refuse, call.refuse),
        fail(code) {
          if (typeof code === 'number')
            return void (stream.closed || stream.respond({ ':status': code }, { endStream: true }));
          const status = { 'grpc-status': errorTable[code].grpc, [errorMetadata]: code };
          if (!stream.closed) stream.respond({ 'content-type': 'application/grpc', ...status }, { endStream: true });
        },
      };
      onCall(call);
    });
  });
  t.after(() => {
    server.close();
    upstream.destroy();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}
