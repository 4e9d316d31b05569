import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { endAfter, newMachine, run as runScript } from './test/machine.ts';

const run = (source: string, argument: string, poll = endAfter(9)): unknown =>
  runScript(`local s = ARGV[1] ${source}`, { args: [argument], poll });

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
  'cjson.decode of white space': ['for i = 1, 10 do cjson.decode(s) end', `${' '.repeat(2_000_000)}1`],
  'cjson.decode of a string': ['for i = 1, 10 do cjson.decode(s) end', `"${letters}"`],
  'cjson.decode of escapes': ['cjson.decode(s)', `"${'\\u0041'.repeat(100_000)}"`],
  'cjson.decode of a number': ['for i = 1, 10 do cjson.decode(s) end', '1'.repeat(2_000_000)],
  'cjson.encode of a sparse array': ['cjson.encode_sparse_array(false, 0) cjson.encode({[1e6] = 1})', ''],
  'cmsgpack.unpack': ["cmsgpack.unpack('\\221\\0\\16\\0\\0' .. s)", 'a'.repeat(100_000)],
  'tonumber with a base': ['tonumber(s, 16)', letters],
  'redis.call': ["local call = redis.call for i = 1, 60 do call('x') end", ''],
  'redis.sha1hex': ['for i = 1, 60 do redis.sha1hex(s) end', ''],
};
for (const [what, [source, argument]] of Object.entries(long))
  test(`the time limit ends a script during ${what}`, () => {
    assert.throws(() => run(`pcall(function() ${source} end)`, argument), { code: 'timeout' });
    assert.equal(run('return 1', ''), 1);
  });

test('the time limit ends the compilation of a script', () => {
  const machine = newMachine();
  assert.throws(() => machine.check(utf8(`--${letters}`), endAfter(9)), { code: 'timeout' });
  machine.check(utf8('return 1'), endAfter(9));
});

test('long keys that differ in a few bytes take little work', () => {
  const keys = 'local keys = {} for i = 1, 9999 do keys[i] = s .. i .. s end return #keys';
  assert.equal(run(keys, 'k'.repeat(100), endAfter(500)), 9_999);
});

test('the time of a short script is not checked', () => {
  for (const _ of [1, 2, 3]) assert.equal(run('return redis.call(s:upper())', 'key', endAfter(1)), 'KEY');
});

test('a pattern that fills the stack gives an error, and the next script runs', () => {
  assert.throws(() => run("s:find(('a?'):rep(#s))", letters, () => {}), { code: 'memory' });
  assert.equal(run('return 1', ''), 1);
});
