import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { HttpExchange } from './exchange.ts';
import { HttpService, type HttpServiceOptions } from './service.ts';

test('the log of an internal error has neither a query nor the arguments of a command', () => {
  const urls: string[] = [];
  const logger = { error: ({ url }: { url: string }) => urls.push(url) };
  const service = new HttpService({ logger } as unknown as HttpServiceOptions);
  for (const target of ['/key?_token=secret', '/-/redis/set/key/value?_token=secret']) {
    const exchange = { method: 'PUT', target, headers: {}, isComplete: true, respond: () => {} };
    service.sendWriteError(exchange as unknown as HttpExchange, new Error('a bug'), 0, new Uint8Array(0));
  }
  assert.deepEqual(urls, ['/key', '/-/redis']);
});
