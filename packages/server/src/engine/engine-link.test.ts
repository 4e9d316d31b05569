import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { ReplyReader } from '@dcache/protocol/commands';
import { HandClock } from '@dcache/testing';
import type { InputGuard } from '../security/input-guard.js';
import { parseEngine } from '../settings/engine-address.js';
import { EngineLink } from './engine-link.js';
import type { EngineClientOptions } from './wire/client.js';
import { EngineError } from './wire/reply.js';

/** Tries a transaction on an engine that fails it with `error`. */
function tryTransaction(error: unknown): Promise<unknown> {
  const options = { address: parseEngine('redis://engine:6379'), clock: new HandClock(), requestTimeoutMs: 1_000 };
  const link = new EngineLink(options as unknown as EngineClientOptions, {} as InputGuard);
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
