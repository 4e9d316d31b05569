import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '../test/hand-node.ts';

test('redis.log truncates its level to an integer, as Redis 8 does', async () => {
  const node = new HandNode();
  const logged: string[] = [];
  const logger = Object.fromEntries(['debug', 'info', 'warn'].map((level) => [level, () => logged.push(level)]));
  Object.assign(node.server, { logger });
  const client = node.connect();
  for (const level of ['1.5', '2.9', '3.5', '-0.5', "'2'", '0/0', '4', '-1'])
    await client.send(`EVAL "redis.log(${level}, 'text') return 1" 0`);
  assert.equal(client.replies(), ':1 :1 :1 :1 :1 -ERR -ERR -ERR');
  assert.deepEqual(logged, ['debug', 'info', 'warn', 'debug', 'info']);
});
