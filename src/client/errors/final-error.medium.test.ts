import assert from 'node:assert/strict';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { afterEach, test } from 'node:test';
import { realClock } from '#base';
import { freePort, HandClock, until } from '#testing';
import { Client } from '../client.ts';
import type { CallOptions } from '../connection/call-limit.ts';
import { type Behaviour, FakeServer } from '../test/fake-server.ts';
import type { ClientError } from './errors.ts';

const started: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const one of started.splice(0).reverse()) await one.stop();
});

/** The calls of the client. For each, the list in which a fake server looks up its behavior. */
const calls = {
  read: { queue: 'onGet', run: (client: Client, options: CallOptions) => client.get('k', options) },
  'first write': { queue: 'onOpen', run: (client: Client, options: CallOptions) => client.set('k', 'v', options) },
  write: { queue: 'onSet', run: (client: Client, options: CallOptions) => client.set('k', 'v', options) },
  transfer: {
    queue: 'onTransfer',
    run: (client: Client, options: CallOptions) => client.admin.transferLeadership(undefined, options),
  },
  leave: { queue: 'onLeave', run: (client: Client, options: CallOptions) => client.admin.leave('n0', options) },
} as const;
type Call = keyof typeof calls;
const names = Object.keys(calls) as Call[];

async function prepare(call: Call): Promise<{ server: FakeServer; client: Client }> {
  const server = await new FakeServer('n0').start();
  server.servers = [server.info(true)];
  const client = new Client({ address: server.address });
  started.push(server, { stop: () => client.close() });
  await client.servers();
  if (call === 'write') await client.set('k', 'v');
  return { server, client };
}

async function failureOf(running: Promise<unknown>): Promise<ClientError> {
  return running.then(
    () => assert.fail('it was answered'),
    (error) => error as ClientError,
  );
}

/**
 * The behavior of a server for all attempts, and the resulting code of each call, with `/` and the reason if there is
 * one.
 */
const table: readonly (readonly [Behaviour, Readonly<Record<Call, string>>])[] = [
  ['silence', row('timeout', 'unavailable/no-answer', 'unknown-outcome')],
  ['break', row('unavailable', 'unavailable', 'unknown-outcome')],
  ['timeout', row('timeout', 'unavailable/no-answer', 'unavailable/no-answer')],
  ['unknown-outcome', row('timeout', 'unavailable/no-answer', 'unknown-outcome')],
  ['internal', row('internal', 'unavailable', 'unknown-outcome')],
  ['no-leader', row('unavailable/no-leader')],
  ['not-ready', row('unavailable')],
  ['stopping', row('unavailable')],
  ['not-leader', row('not-leader')],
  ['busy', row('busy')],
  ['overloaded', row('busy')],
  ['unauthenticated', row('unauthenticated')],
  ['forbidden', row('forbidden')],
  ['full', row('full')],
  ['disk-full', row('disk-full')],
  ['method-not-allowed', row('unsupported')],
];

function row(read: string, first = read, change = first): Readonly<Record<Call, string>> {
  return { read, 'first write': first, write: change, transfer: change, leave: change };
}

for (const [behaviour, expected] of table)
  test(`if a server always does "${behaviour}", every call ends with a correct error code`, async (t) => {
    // Only a timer ends a silent call. For the others, time stands still, and the timeout passes while the server has the third attempt.
    const clock = new HandClock();
    if (behaviour !== 'silence') t.mock.method(realClock, 'monotonicMs', () => clock.monotonicMs());
    const timeoutMs = behaviour === 'silence' ? 700 : 60_000;
    for (const call of names) {
      const { server, client } = await prepare(call);
      const { queue, run } = calls[call];
      let attempts = 0;
      server[queue].shift = () => {
        if (++attempts === 3) clock.pass(timeoutMs);
        return behaviour;
      };
      const { code, reason, message } = await failureOf(run(client, { timeoutMs }));
      assert.equal([code, reason].filter(Boolean).join('/'), expected[call], `${call}: ${message}`);
      if (call === 'first write') assert.equal(server.sets.length, 0);
      const saysDoubt = /may or may not/.test(message);
      assert.equal(saysDoubt, code === 'unknown-outcome', `${call}: ${message}`);
      if (call === 'transfer' || call === 'leave') assert.doesNotMatch(message, /write/, call);
      await client.close();
    }
  });

test('after an abort or close, a call has an unknown outcome only if it was sent', async () => {
  for (const end of ['aborted', 'closed'] as const)
    await Promise.all(
      names.map(async (call) => {
        const { server, client } = await prepare(call);
        const { queue, run } = calls[call];
        server[queue].push('silence');
        const aborting = new AbortController();
        const failed = failureOf(run(client, { signal: aborting.signal }));
        await until('the call is there', () => server[queue].length === 0);
        if (end === 'aborted') aborting.abort();
        else void client.close();
        const { code } = await failed;
        assert.equal(code, call === 'read' || call === 'first write' ? end : 'unknown-outcome', call);
      }),
    );
});

test('a call that waits for a connection was not sent, however it ends', async () => {
  for (const end of ['aborted', 'late'] as const)
    for (const call of ['write', 'transfer'] as const) {
      const { server, client } = await prepare(call);
      const port = Number(server.address.split(':')[1]);
      await server.stop();
      // Wait until the client knows that its connection is closed.
      while ((await failureOf(client.get('k', { timeoutMs: 300 }))).reason !== 'refused');
      // Replace the server by one that accepts connections and never answers.
      const sockets = new Set<Socket>();
      const mute = createServer((socket) => sockets.add(socket.on('error', () => {}).resume()));
      await new Promise<void>((resolve) => mute.listen(port, '127.0.0.1', resolve));
      started.push({
        stop: async () => {
          for (const socket of sockets) socket.destroy();
          mute.close();
        },
      });
      const aborting = new AbortController();
      const failed = failureOf(calls[call].run(client, { signal: aborting.signal, timeoutMs: 1_500 }));
      await until('it connects', () => sockets.size > 0);
      if (end === 'aborted') aborting.abort();
      const { code, message } = await failed;
      assert.equal(code, end === 'aborted' ? 'aborted' : 'unavailable', `${call}: ${message}`);
    }
});

test('a first write to a paused or missing server was certainly not sent', async () => {
  const mute = createServer((socket) => socket.on('error', () => {}).resume());
  await new Promise<void>((resolve) => mute.listen(0, '127.0.0.1', resolve));
  started.push({ stop: async () => void mute.close() });
  const ports = [(mute.address() as AddressInfo).port, await freePort()];
  for (const [at, reason] of ['no-answer', 'refused'].entries()) {
    const client = new Client({ address: `127.0.0.1:${ports[at]}`, timeoutMs: 700 });
    started.push({ stop: () => client.close() });
    const error = await failureOf(client.set('k', 'v'));
    assert.deepEqual([error.code, error.reason], ['unavailable', reason], error.message);
  }
});
