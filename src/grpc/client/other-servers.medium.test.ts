import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { constants, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, connect, createServer, type Server as NetServer } from 'node:net';
import type { Duplex } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { Metadata, Server, ServerCredentials } from '@grpc/grpc-js';
import { GrpcServer } from '../server.ts';
import { bytesMethod } from '../test/scripted-server.ts';
import type { CallError } from './call-error.ts';
import { clientStreamCall, duplexCall, serverStreamCall, unaryCall } from './call-kinds.ts';
import { ClientSession } from './client-session.ts';
import { requestHeaders } from './request-headers.ts';

const same = (bytes: Buffer): Buffer => bytes;
const define = (name: string, requestStream: boolean, responseStream: boolean) => ({
  path: `/test/${name}`,
  requestStream,
  responseStream,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
});
const service = {
  echo: define('echo', false, false),
  fail: define('fail', false, false),
  repeat: define('repeat', false, true),
  join: define('join', true, false),
  mirror: define('mirror', true, true),
};
type Call = Duplex & { readonly request: Buffer; readonly metadata: Metadata };
type Reply = (error: object | null, response?: Buffer) => void;
const handlers = {
  echo: (call: Call, reply: Reply) => reply(null, call.request),
  fail: (call: Call, reply: Reply) => {
    const metadata = new Metadata();
    metadata.set('seen', call.metadata.get('token')[0]!);
    reply({ code: 9, details: '100% übel', metadata });
  },
  repeat: (call: Call) => {
    for (let i = 0; i < 30; i++) call.write(call.request);
    call.end();
  },
  join: (call: Call, reply: Reply) => {
    const parts: Buffer[] = [];
    call.on('data', (part) => parts.push(Buffer.from(part))).on('end', () => reply(null, Buffer.concat(parts)));
  },
  mirror: (call: Call) => call.on('data', (message: Buffer) => (message.length > 0 ? call.write(message) : call.end())),
};

async function connectTo(t: TestContext, server: NetServer, token = 'secret') {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const session = new ClientSession(
    connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', noDelay: true }),
  );
  t.after(() => {
    session.close();
    server.close();
  });
  const headersOf = requestHeaders('localhost', false);
  const metadata = [{ name: 'token', value: token }];
  return (name: string) => ({ session, method: bytesMethod, headers: headersOf(`/test/${name}`, metadata) });
}

const servers = {
  'grpc-js': (t: TestContext) => {
    const grpc = new Server({ 'grpc.max_concurrent_streams': 3 });
    grpc.addService(service, handlers as never);
    const injector = grpc.createConnectionInjector(ServerCredentials.createInsecure());
    t.after(() => grpc.forceShutdown());
    return createServer({ noDelay: true }, (socket) => injector.injectConnection(socket));
  },
  'this package': (t: TestContext) => {
    const grpc = new GrpcServer({ maxCalls: 3 });
    grpc.addService(service, handlers);
    t.after(() => grpc.close(0));
    return createServer({ noDelay: true }, (socket) => grpc.accept(socket));
  },
};

for (const [name, start] of Object.entries(servers))
  test(`all four kinds of calls work with a server of ${name}, and no response changes later`, async (t) => {
    const setup = await connectTo(t, start(t));
    const values = [0, 1, 100, 16_379, 16_380, 70_000, 3_000_000, 5, 9_000].map((length) => randomBytes(length));
    const echoes = await Promise.all(values.map((value) => unaryCall(setup('echo'), value)));

    let count = 0;
    for await (const message of serverStreamCall(setup('repeat'), values[5]!))
      count += Number(message.equals(values[5]!));
    assert.equal(count, 30);

    const source = async function* (parts: Buffer[]): AsyncGenerator<Buffer> {
      yield* parts;
    };
    assert.ok((await clientStreamCall(setup('join'), source(values))).equals(Buffer.concat(values)));
    assert.equal((await clientStreamCall(setup('join'), source([]))).length, 0);

    const mirrored: string[] = [];
    await duplexCall(setup('mirror'), (send) => {
      send(Buffer.from('abc'));
      return (message) => {
        mirrored.push(String(message));
        send(message.subarray(1));
      };
    });
    assert.deepEqual(mirrored, ['abc', 'bc', 'c']);

    await assert.rejects(unaryCall(setup('fail'), values[0]!), ({ code, details, metadata }: CallError) => {
      assert.deepEqual([code, details, metadata.get('seen')], [9, '100% übel', ['secret']]);
      return true;
    });
    await assert.rejects(unaryCall(setup('none'), values[6]!), { code: 12, isUnprocessed: false });
    assert.ok(echoes.every((echo, at) => echo.equals(values[at]!)));
  });

test('nghttp2 accepts large headers, small windows and a changing header table, and its padding is read', async (t) => {
  const token = 'x'.repeat(20_000);
  const server = createHttp2Server({
    settings: { initialWindowSize: 700, headerTableSize: 0, maxConcurrentStreams: 2 },
    paddingStrategy: constants.PADDING_STRATEGY_MAX,
  });
  let calls = 0;
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    if (++calls % 3 === 0) stream.session!.settings({ headerTableSize: [4_096, 1_100, 0, 65_536][(calls / 3) % 4]! });
    stream.respond({ 'content-type': 'application/grpc', filler: '~'.repeat(20_000) }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': headers['token'] === token ? 0 : 16 }));
    stream.pipe(stream);
  });
  const setup = await connectTo(t, server, token);
  const values = Array.from({ length: 30 }, (_, at) => randomBytes(at * 100));
  assert.deepEqual(await Promise.all(values.map((value) => unaryCall(setup('echo'), value))), values);
});
