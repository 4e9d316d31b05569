import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { RespError, type RespReply } from '@dcache/protocol';
import type { LuaHost } from './lua-machine.js';
import { Scripts } from './scripts.js';

const host: LuaHost = {
  call: (args, result) => {
    const isError = Buffer.from(args[0]!).toString() === 'fail';
    result.reply(isError ? new RespError('ERR no') : args[0]);
    return isError;
  },
  ask: (_, __, result) => void result.reply(undefined),
};

/** Shows what the memory of the interpreter decides: addresses, the order of tables and the memory in use. */
const show = `local t, out = {}, {} for i = 1, 20 do t[{}] = i t['k' .. i] = i end for _, v in pairs(t) do out[#out + 1] = v end
  return table.concat(out, ' ') .. tostring({}) .. collectgarbage('count') .. tostring(rawget(_G, 'left'))`;

/** What a script needs of the memory, and what it leaves there, differs as much as possible. */
const sources = [
  show,
  `${show} -- another digest`,
  `--${'x'.repeat(250_000)}\n${show}`,
  `local long = '${'x'.repeat(250_000)}'\n${show}`,
  'return #ARGV[1] .. KEYS[1]',
  "rawset(_G, 'left', 1) string.rep = nil cjson.encode_max_depth(1) return 'a'",
  'return cjson.encode({{{1}}})',
  "local t = {} for i = 1, 20000 do t[i] = 'v' .. i end return #t .. ''",
  "error('x')",
  'local function f() return 1 + f() end return f()',
  "return redis.call('get')",
  "return redis.call('fail')",
  "return redis.pcall('fail').err",
  "local run = coroutine.wrap(function() coroutine.yield(redis.call('get')) end) return run()",
  'while true do end',
];

function run(scripts: Scripts, source: string): string {
  const text = (reply: RespReply): string =>
    reply instanceof Uint8Array ? Buffer.from(reply).toString() : String(reply);
  try {
    return text(scripts.run(scripts.scriptOf(utf8(source)), [utf8('key')], [new Uint8Array(200_000)], host));
  } catch (error) {
    return String(error);
  }
}

/** Scripts are ended by their number of steps, not by the speed of the machine. */
function newScripts(): Scripts {
  let nowMs = 0;
  return new Scripts(() => (nowMs += 0.2));
}

test('a script gives the same result whatever ran before, and how often', () => {
  const expected = sources.map((source) => run(newScripts(), source));
  const scripts = newScripts();
  let seed = 1;
  for (let count = 0; count < 600; count++) {
    seed = (seed * 48_271) % 2_147_483_647;
    const at = seed % sources.length;
    assert.equal(run(scripts, sources[at]!), expected[at], sources[at]!.slice(0, 80));
  }
});

test('a script that was only checked for errors runs afterwards', () => {
  const scripts = newScripts();
  for (let count = 0; count < 3; count++) {
    const script = scripts.scriptOf(utf8(`return 'checked'`));
    scripts.check(script);
    assert.equal(run(scripts, `return 'checked'`), 'checked');
  }
  assert.throws(() => scripts.check(scripts.scriptOf(utf8('return return'))), /Error compiling script/);
});

test('JSON that is nested too deep is refused', () => {
  const nested = (depth: number): string => `return #cjson.decode(('['):rep(${depth}) .. (']'):rep(${depth}))`;
  assert.equal(run(newScripts(), nested(1_000)), '1');
  assert.match(run(newScripts(), nested(1_001)), /too many nested|Found too many/);
});
