import assert from 'node:assert/strict';
import { test } from 'node:test';
import { onlyInFullRun } from '#testing';
import { Application } from './test/application.ts';

test('requests that would exhaust a small heap fail, and the application keeps running', {
  skip: onlyInFullRun,
}, async (t) => {
  const one = new Application(t, { scriptTimeoutMs: 10_000 }, '', '', ['--max-old-space-size=80']);
  for (let part = 0; part < 82; part++) {
    const pairs = Array.from({ length: 2_000 }, (_, at) => [`${part < 60 ? 'a' : 'b'}:${part}:${at}`, '1']);
    await one.call('MSET', ...pairs.flat());
  }

  await assert.rejects(one.call('KEYS', '*'), /KEYS matched more than 163840 keys|needs more memory/);
  const replies = await Promise.allSettled(Array.from({ length: 8 }, () => one.call('KEYS', 'a*')));
  for (const reply of replies)
    if (reply.status === 'rejected') assert.match(reply.reason.message, /needs more memory than the node has/);
    else assert.equal((reply.value as string[]).length, 120_000);

  const logging = "local text = string.rep('x', 100000) while true do redis.log(redis.LOG_DEBUG, text) end";
  await assert.rejects(one.call('EVAL', logging, '0'), /needs more memory|reads or creates more than/);
  assert.equal(await one.call('DBSIZE'), 164_000);
});
