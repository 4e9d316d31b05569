import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { endAfter, run } from './test/machine.ts';

const fault = (source: string): string => {
  const reply = run(source);
  assert.ok(reply instanceof Error, `${source} gave ${String(reply)}`);
  return reply.message;
};

describe('a script that', () => {
  const endless = {
    'never ends': 'while true do end',
    'catches every error': 'while true do pcall(function() while true do end end) end',
    'loops in a coroutine': 'coroutine.wrap(function() while true do end end)()',
    'loops in a hook-free wrap of itself': 'local f f = function() return f() end f()',
  };
  for (const [what, source] of Object.entries(endless))
    test(`${what} is ended`, () => {
      assert.throws(() => run(source, { poll: endAfter(100) }), { code: 'timeout' });
      assert.equal(run('return 1'), 1);
    });

  // 10 to the power of 15 values, in 15 tables.
  const nested = 'local t = {} for i = 1, 15 do t = {t, t, t, t, t, t, t, t, t, t} end';
  for (const result of ['t', 'cjson.encode(t)', 'cmsgpack.pack(t)'])
    test(`returns ${result} of a table with endless content is ended in time`, () => {
      assert.throws(() => run(`${nested} return ${result}`, { poll: endAfter(200) }), { code: 'timeout' });
    });

  const greedy = {
    'doubles a string for ever': "local s = 'a' while true do s = s .. s end",
    'encodes more than its memory holds': "local s = ('a'):rep(8e6) return cjson.encode({s, s, s, s, s, s, s, s})",
    'returns more than its memory holds': "local s = ('a'):rep(8e6) return {s, s, s, s, s, s, s, s}",
    'gives a command more than its memory holds':
      "local s = ('a'):rep(8e6) pcall(redis.call, 'exists', s, s, s, s, s, s, s, s, s)",
    'catches the overflow of the stack in a library': "local s = ('a'):rep(1e6) pcall(string.find, s, ('a?'):rep(#s))",
  };
  for (const [what, source] of Object.entries(greedy))
    test(`${what} is ended, so that it has no effect`, () => {
      assert.throws(() => run(source), { code: 'memory' });
      assert.equal(run('return 1'), 1);
    });

  const large = {
    'unpacks a list that is nested without end': "return cmsgpack.unpack(('\\145'):rep(1e6))",
    'calls itself for ever': 'local function f() return 1 + f() end return f()',
    'returns a table that holds itself': 'local t = {} t[1] = t return t',
  };
  for (const [what, source] of Object.entries(large))
    test(`${what} fails, and the next script runs`, () => {
      assert.match(fault(source), /memory|too large|overflow|stack limit/);
      assert.equal(run('return 1'), 1);
    });

  test('encodes a table that holds itself fails, and the next script runs', () => {
    // The version of Node.js decides whether its stack is full before that of Lua.
    assert.throws(() => {
      throw run('cjson.encode_max_depth(1e9) local t = {} t[1] = t return cjson.encode(t)');
    }, /too much memory|excessive depth/);
    assert.equal(run('return 1'), 1);
  });
});

test('tables that name their type are converted, also inside of others', () => {
  const tables =
    "{ok='a'}, {double=1.5}, {map={a={set={b=true}}}}, {big_number='1'}, {verbatim_string={string='c'}}, {ok=1, 2}";
  assert.deepEqual(run(`return {${tables}, true, false, -0.5, 2^62, nil, 1}`), [
    ...[{ ok: 'a' }, { double: 1.5 }, { map: [['a', { set: ['b'] }]] }, { big_number: '1' }, { verbatim_string: 'c' }],
    ...[[2], 1, undefined, 0, 2n ** 62n],
  ]);
});

test('the libraries compute with integers of 64 bits', () => {
  for (const [expression, expected] of [
    ["tonumber('ffffffffff', 16)", 2 ** 40 - 1],
    ["string.format('%08x %d %5.3i', -6, 1700000000000, -2)", 'fffffffffffffffa 1700000000000  -002'],
    ["string.sub('abc', -2^32, 2^32)", 'abc'],
    ["select(2^32 + 2, 'a', 'b')", 'b'],
  ] as const)
    assert.equal(run(`return ${expression}`), expected);
});

test('a script cannot see the data of an earlier one', () => {
  run("rawset(_G, 'left', 1) string.rep = nil getmetatable('').__index = nil return 1");
  assert.equal(run("return tostring(rawget(_G, 'left')) .. ('a'):rep(2)"), 'nilaa');
});

test('scripts cannot access the system, files or the interpreter', () => {
  for (const name of ['io', 'debug', 'package', 'require', 'dofile', 'loadfile', 'getfenv', 'setfenv'])
    assert.match(fault(`return ${name}`), /nonexistent global variable/);
  assert.equal(run(String.raw`return select(2, loadstring('\27Lua'))`), 'bytecode is not allowed');
  assert.throws(() => run('\u001bLua'), /bytecode/);
});

test('JSON with characters of any language is unchanged after decoding and encoding', () => {
  const json = '{"a":[1,2.5,null,"\\u00e9é\\ud83d\\ude00"]}';
  assert.equal(
    run(`return cjson.encode(cjson.decode('${json.replaceAll('\\', '\\\\')}'))`),
    '{"a":[1,2.5,null,"éé😀"]}',
  );
});

test('random numbers differ between runs, and a script can choose their seed', () => {
  const numbers = 'return table.concat({math.random(1e9), math.random(1e9), math.random(1e9)}, " ")';
  assert.notEqual(run(numbers), run(numbers));
  assert.equal(run(`math.randomseed(7) ${numbers}`), run(`math.randomseed(7) ${numbers}`));
});
