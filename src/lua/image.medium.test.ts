import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import type { LuaMachine } from './machine.ts';
import { endAfter, newMachine, run as runScript } from './test/machine.ts';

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
  "local s = 'a' for i = 1, 23 do s = s .. s end return #s",
  "error('x')",
  'local function f() return 1 + f() end return f()',
  "return redis.call('get')",
  "return redis.call('fail')",
  "return redis.pcall('fail').err",
  "local run = coroutine.wrap(function() coroutine.yield(redis.call('get')) end) return run()",
  'while true do end',
];

const argument = 'a'.repeat(200_000);

function run(machine: LuaMachine<unknown>, source: string): string {
  try {
    return String(runScript(source, { machine, args: [argument], poll: endAfter(300) }));
  } catch (error) {
    return String(error);
  }
}

test('a script gives the same result whatever ran before, and how often', () => {
  const expected = sources.map((source) => run(newMachine(), source));
  const machine = newMachine();
  let seed = 1;
  for (let count = 0; count < 200; count++) {
    seed = (seed * 48_271) % 2_147_483_647;
    const at = seed % sources.length;
    assert.equal(run(machine, sources[at]!), expected[at], sources[at]!.slice(0, 80));
  }
});

test('a script that was only checked for errors runs afterwards', () => {
  const machine = newMachine();
  for (let count = 0; count < 3; count++) {
    machine.check(utf8(`return 'checked'`), () => {});
    assert.equal(run(machine, `return 'checked'`), 'checked');
  }
  assert.throws(() => machine.check(utf8('return return'), () => {}), /Error compiling script/);
});

test('guests cannot make other scripts compile again, by their number or by the memory that they use', () => {
  let isGuest = false;
  const machine = newMachine(() => isGuest);
  // Only the compiler takes long enough for a check of the time.
  const own = `--${'x'.repeat(100_000)}\nreturn 1`;
  assert.throws(() => runScript(own, { machine, poll: endAfter(1) }), { code: 'timeout' });
  for (const _ of [1, 2]) run(machine, own);
  isGuest = true;
  for (let n = 0; n < 24; n++) for (const _ of [1, 2]) run(machine, `return #'${n}${'x'.repeat(900_000)}'`);
  assert.equal(run(machine, "local s = 'a' for i = 1, 23 do s = s .. s end return #s"), String(2 ** 23));
  assert.equal(runScript(own, { machine, poll: endAfter(1) }), 1);
});

test('JSON that is nested too deep is refused', () => {
  const nested = (depth: number): string => `return #cjson.decode(('['):rep(${depth}) .. (']'):rep(${depth}))`;
  assert.equal(run(newMachine(), nested(1_000)), '1');
  assert.match(run(newMachine(), nested(1_001)), /too many nested|Found too many/);
});
