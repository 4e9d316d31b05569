import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { isLent, silentLogger } from '#base';
import { DcacheError, defaultLimits } from '#protocol';
import { RespThread } from '#redis/thread';
import type { StoredValue } from '#store';
import { HandClock, turn, until } from '#testing';
import { InputGuard } from '../../config/security/input-guard.ts';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { ClientResources } from '../client-resources.ts';
import { ConnectionRelay } from './connection-relay.ts';
import type { RelayTarget } from './main-link.ts';
import { SharedState } from './shared-state.ts';
import type { ThreadCache } from './thread-cache.ts';
import { ThreadSlowLog } from './thread-slow-log.ts';

/** Every key has a value of 60,000 bytes. */
const value: StoredValue = {
  ...{ bytes: new Uint8Array(60_000), at: 0, length: 60_000 },
  ...{ flags: 0, expiresAtMs: 0, revision: 1 },
};
const get = Buffer.from('*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n');

function threadWith(
  resources: ClientResources,
  clock: HandClock,
  onRelay: (id: number) => void,
  { write, targets = [] }: { write?: () => Promise<unknown>; targets?: RelayTarget[] } = {},
): RespThread {
  const plain = (target: RelayTarget): void =>
    target.onIdle?.(0, { version: 2, canWrite: true, tokenName: 'anonymous' });
  const link = {
    open: (_: unknown, target: RelayTarget) => {
      const id = targets.push(target);
      setImmediate(() => plain(target));
      return id;
    },
    send: () => {},
    sendBytes: onRelay,
    forget: () => {},
  };
  return new RespThread({
    ...{ clock, resources, limits: defaultLimits, state: SharedState.create(1) },
    cache: { views: () => () => value, write } as unknown as ThreadCache,
    guard: new InputGuard(silentLogger, clock),
    metrics: new RequestMetrics(new ThreadSlowLog(0, clock)),
    relay: (socket, events) => new ConnectionRelay(link, socket, 'resp', events),
  });
}

/** A client that reads the replies only if `reads`. */
class TestSocket extends Duplex {
  receivedBytes = 0;

  constructor(reads: boolean) {
    super({
      read: () => {},
      write: (chunk: Buffer, _encoding, done) => {
        this.receivedBytes += chunk.length;
        if (reads) done();
      },
    });
  }
}

test('the main thread answers when clients that do not read use the memory of the I/O thread', async () => {
  const clock = new HandClock();
  const relayed: number[] = [];
  const resources = new ClientResources({ maxBytes: 1_000_000, clock });
  const thread = threadWith(resources, clock, (id) => relayed.push(id));
  const connect = async (reads: boolean): Promise<TestSocket> => {
    const socket = new TestSocket(reads);
    thread.accept(socket as unknown as Socket);
    // The main thread says that the client has no special state.
    await new Promise((resolve) => setImmediate(resolve));
    socket.push(get);
    return socket;
  };
  const reader = await connect(true);
  const stalled = await Promise.all(Array.from({ length: 20 }, () => connect(false)));
  await until('all have an answer', () => [reader, ...stalled].every(({ receivedBytes }) => receivedBytes > 60_000));
  reader.push(get);
  await until('the main thread has the second command', () => relayed.length > 0);
  assert.deepEqual(relayed, [1]);
  for (const socket of stalled) socket.destroy();
  await until('the memory is free', () => resources.responses.usedBytes === 0);
});

test('an I/O thread reuses the buffer of a reply only after the socket has sent it', async () => {
  const clock = new HandClock();
  const { promise, resolve } = Promise.withResolvers<[Buffer, () => void]>();
  const stream = new Duplex({ read: () => {}, write: (chunk, _encoding, done) => resolve([chunk, done]) });
  // Only a socket of the operating system has a handle.
  const socket = Object.assign(stream, { _handle: {} });
  threadWith(new ClientResources({ maxBytes: 1_000_000, clock }), clock, () => {}).accept(socket as unknown as Socket);
  await turn(2);
  socket.push(get);
  const [reply, done] = await promise;
  assert.ok(isLent(reply));
  done();
  await until('the buffer is in the pool', () => !isLent(reply));
  socket.destroy();
});

/** A connection whose first write is in flight on the I/O thread. */
async function writing() {
  const clock = new HandClock();
  const writes: { resolve: (reply: unknown) => void; reject: (error: Error) => void }[] = [];
  const write = (): Promise<unknown> => new Promise((resolve, reject) => writes.push({ resolve, reject }));
  const targets: RelayTarget[] = [];
  const relayed: number[] = [];
  const resources = new ClientResources({ maxBytes: 1_000_000, clock });
  const socket = new TestSocket(true);
  threadWith(resources, clock, (id) => relayed.push(id), { write, targets }).accept(socket as unknown as Socket);
  const send = async (): Promise<void> => {
    await turn(2);
    socket.push('*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n');
    await turn(2);
  };
  await send();
  return { socket, send, writes, relayed, target: targets[0]! };
}

test('after a write has failed in an outage, the next command goes to the main thread', async () => {
  const { send, writes, relayed } = await writing();
  writes[0]!.reject(new DcacheError('no-leader', 'why'));
  await send();
  assert.deepEqual([writes.length, relayed], [1, [1]]);
});

test('a connection that the main thread ends replies to its write in flight, and starts no further one', async () => {
  const { socket, send, writes, target } = await writing();
  await send();
  target.receiveEnd();
  writes[0]!.resolve({});
  await turn(2);
  assert.deepEqual([writes.length, socket.receivedBytes > 0, socket.writableEnded], [1, true, true]);
});
