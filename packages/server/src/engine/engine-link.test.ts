import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { ReplyReader } from '@dcache/protocol/commands';
import { HandClock, turn } from '@dcache/testing';
import type { InputGuard } from '../security/input-guard.js';
import { parseEngine } from '../settings/engine-address.js';
import { EngineLink } from './engine-link.js';
import type { EngineClientOptions } from './wire/client.js';
import { EngineError, EngineLostError } from './wire/reply.js';

function createLink(clock = new HandClock()): EngineLink {
  const options = { address: parseEngine('redis://engine:6379'), clock, requestTimeoutMs: 1_000 };
  return new EngineLink(options as unknown as EngineClientOptions, {} as InputGuard);
}

/** Tries a transaction on an engine that fails it with `error`. */
function tryTransaction(error: unknown): Promise<unknown> {
  const link = createLink();
  link.client.send = () => Promise.reject(error);
  return link.tryTransaction([{ key: utf8('k'), isRead: false, args: ['INCR', 'k'], resolve() {}, reject() {} }]);
}

test('the commands of a transaction may be sent separately only if the engine has not run them', async () => {
  for (const message of ['TRYAGAIN Multiple keys request', 'NOPERM no permissions', 'OOM command not allowed'])
    assert.equal(await tryTransaction(new EngineError(message)), undefined);
  const reader = new ReplyReader(/* maxBytes */ 10);
  reader.push(Buffer.from(`*1\r\n$100\r\n${'x'.repeat(100)}\r\n`));
  await assert.rejects(tryTransaction(reader.next()), { code: 'unknown-outcome', message: /too large/ });
});

test('after a lost connection, a read is repeated only if no write has followed it', async () => {
  const clock = new HandClock();
  const link = createLink(clock);
  const sent: unknown[] = [];
  link.client.send = async ({ commands }) => {
    if (sent.push(commands[0]![0]) <= 3) throw new EngineLostError('the connection was reset', /* wasSent */ true);
    return [1];
  };
  const requests = ['GET', 'INCR', 'STRLEN'].map((name) => ({
    key: utf8('k'),
    isRead: name !== 'INCR',
    args: [name, 'k'],
    resolve() {},
    reject() {},
  }));
  const errors = link.sendInOrder(requests);
  await turn();
  clock.pass(100);
  assert.equal((await errors).length, 2);
  assert.deepEqual(sent, ['GET', 'INCR', 'STRLEN', 'STRLEN']);
});
