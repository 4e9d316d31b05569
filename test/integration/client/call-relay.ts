import { once } from 'node:events';
import { connect, constants, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import type { TestContext } from 'node:test';

/** A unary call that has reached the relay. */
export interface RelayedCall {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  body: Uint8Array;
  /** Sends the call to the server, even if the client has cancelled it. Resolves when the server has replied. */
  forward(): Promise<void>;
  refuse(): void;
}

/** Starts a gRPC proxy in which the test decides when each call is forwarded. Returns its address. */
export async function startRelay(
  t: TestContext,
  port: number,
  onCall: (call: RelayedCall) => unknown,
): Promise<string> {
  const upstream = connect(`http://127.0.0.1:${port}`).on('error', () => {});
  const forward = async (stream: ServerHttp2Stream, { headers, body }: RelayedCall): Promise<void> => {
    const request = upstream.request(headers).end(body);
    let trailers = {};
    request.on('trailers', (received) => (trailers = received));
    const [head] = await once(request, 'response');
    const response = await buffer(request);
    if (stream.closed) return;
    if (response.length === 0) return stream.respond(head, { endStream: true });
    stream.respond(head, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers(trailers)).end(response);
  };
  const server = createServer({ maxSessionMemory: 100 }).on('stream', (stream, headers) => {
    const chunks: Buffer[] = [];
    stream.on('error', () => {}).on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('end', () => {
      const call: RelayedCall = {
        method: headers[':path']!.split('/')[2]!,
        headers,
        body: Buffer.concat(chunks),
        forward: () => forward(stream, call).catch(() => void stream.destroy()),
        refuse: () => stream.close(constants.NGHTTP2_REFUSED_STREAM),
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
