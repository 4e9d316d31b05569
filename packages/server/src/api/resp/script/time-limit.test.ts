import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import type { RespReply } from '@dcache/protocol';
import type { LuaHost } from './lua-machine.js';
import { Scripts } from './scripts.js';

const host: LuaHost = {
  call: (_, result) => !result.reply(1),
  ask: (_, __, result) => void result.reply(undefined),
};

/** Each reading of the clock takes 25 ms. So a script is ended if its time is checked about ten times. */
function hurried(): Scripts {
  let nowMs = 0;
  return new Scripts(() => (nowMs += 25));
}

function run(source: string, argument: string, scripts = hurried()): RespReply {
  return scripts.run(scripts.scriptOf(utf8(`local s = ARGV[1] ${source}`)), [], [utf8(argument)], host);
}

const letters = 'a'.repeat(2_000_000);

test('a script that only receives a long string is not ended', () => {
  assert.equal(run('return #s', letters), letters.length);
});

/** These scripts have few instructions of Lua. Their work is in the libraries, or in single instructions. */
const long: Readonly<Record<string, readonly [source: string, argument: string]>> = {
  'string.rep': ['s:rep(2e6)', 'a'],
  'string.upper': ['s:upper()', letters],
  'string.gsub': ["s:gsub('a', 'b')", letters],
  'string.format': ["string.format('%q', s)", letters],
  'a pattern that backtracks': ["s:find('a*b')", 'a'.repeat(3_000)],
  'a pattern with optional items': ["s:find(('a?'):rep(20) .. s)", 'a'.repeat(20)],
  'a balanced pattern': ["s:find('%b()')", '('.repeat(3_000)],
  'a plain search': ["s:find(s:sub(3000) .. 'b', 1, true)", 'a'.repeat(6_000)],
  concatenation: ['for i = 1, 10 do local t = s .. i end', letters],
  'a comparison of strings': ['return s < s', letters],
  'a conversion to a number': ['return s + 1', '1'.repeat(2_000_000)],
  'table.concat': ["table.concat({'a', 'b'}, s)", letters],
  'table.sort': ['table.sort({s, s, s})', letters],
  'table.insert': ['table.insert({}, -1e6, 1)', ''],
  loadstring: ['loadstring(s)', `--${letters}`],
  'cjson.encode': ['cjson.encode(s)', letters],
  'cjson.decode': ['cjson.decode(s)', `[${'[],'.repeat(100_000)}1]`],
  'cmsgpack.pack': ['cmsgpack.pack(s, s, s, s, s, s, s, s, s, s)', letters],
  'struct.unpack': ["struct.unpack('s', s .. '\\0')", letters.repeat(4)],
  'redis.call': ["local call = redis.call for i = 1, 60 do call('x') end", ''],
  'redis.sha1hex': ['for i = 1, 60 do redis.sha1hex(s) end', ''],
};
for (const [what, [source, argument]] of Object.entries(long))
  test(`the time limit ends a script during ${what}`, () => {
    const scripts = hurried();
    assert.throws(() => run(`pcall(function() ${source} end)`, argument, scripts), { code: 'timeout' });
    assert.equal(run('return 1', '', scripts), 1);
  });

test('the time limit ends the compilation of a script', () => {
  const scripts = hurried();
  assert.throws(() => scripts.check(scripts.scriptOf(utf8(`--${letters}`))), { code: 'timeout' });
  scripts.check(scripts.scriptOf(utf8('return 1')));
});

test('a short script reads the clock only at its start', () => {
  let readings = 0;
  const scripts = new Scripts(() => 0 * readings++);
  for (const _ of [1, 2]) run("return redis.call('x', s:upper())", 'key', scripts);
  readings = 0;
  run("return redis.call('x', s:upper())", 'key', scripts);
  assert.equal(readings, 1);
});

test('a pattern that fills the stack gives an error, and the next script runs', () => {
  const scripts = new Scripts(() => 0);
  assert.throws(() => run("s:find(('a?'):rep(#s))", letters, scripts), { code: 'too-large' });
  assert.equal(run('return 1', '', scripts), 1);
});
