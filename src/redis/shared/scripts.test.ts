import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import type { LuaHost } from '#lua';
import { RespError, type RespReply } from '#protocol';
import { Scripts } from './scripts.ts';

const host: LuaHost = {
  call: (_, result) => !result.number(1),
  callFunction: (_, __, result) => void result.boolean(false),
};
const run = (scripts: Scripts, source: string): RespReply =>
  scripts.run(scripts.findOrParse(utf8(source)), [], [], host);

test('an endless script is ended, and the next one runs', () => {
  let nowMs = 0;
  const scripts = new Scripts({ monotonicMs: () => (nowMs += 25) });
  assert.throws(() => run(scripts, 'while true do end'), { code: 'timeout' });
  assert.equal(run(scripts, 'return 1'), 1);
});

test('a script is not ended because other processes use the CPU', () => {
  let nowMs = 0;
  const delayed = new Scripts({ monotonicMs: () => (nowMs += 1_000), cpuMs: () => 0 });
  assert.equal(run(delayed, 'local n = 0 for i = 1, 1e5 do n = n + 1 end return n'), 100_000);
});

test('a short script reads the clock only at its start', () => {
  let readings = 0;
  run(new Scripts({ monotonicMs: () => 0 * readings++ }), "return redis.call('x')");
  assert.equal(readings, 1);
});

test('an error of a script is a reply, but a lack of memory is thrown, so that the script has no effect', () => {
  const scripts = new Scripts({ monotonicMs: () => 0 });
  assert.ok(run(scripts, "error('x')") instanceof RespError);
  assert.throws(() => run(scripts, 'return return'), RespError);
  assert.throws(() => run(scripts, "local s = 'a' while true do s = s .. s end"), { code: 'too-large' });
});
