/** A short run of `npm run fuzz:commands`, with fixed seeds. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { onlyInFullRun, seedCount } from '#testing';
import { Arena, whyNotFuzzed } from '../../fuzz/arena.ts';
import { BlockSearch } from '../../fuzz/blocks.ts';
import { caseOf, describeCase } from '../../fuzz/cases.ts';
import { CommandGenerator, dataCommands, fillCommands } from '../../fuzz/generator.ts';
import { observers } from '../../fuzz/observers.ts';
import { examine, runSeed } from '../../fuzz/search.ts';
import { engine } from '../support/harness.ts';

const skip = whyNotFuzzed || (engine !== undefined && 'an engine holds the data');
const seeds = seedCount(50);

test('a seed always gives the same case', () => {
  assert.equal(describeCase(caseOf(1)), describeCase(caseOf(1)));
  assert.notEqual(describeCase(caseOf(1)), describeCase(caseOf(2)));
});

test('with ordinary arguments, every command for data succeeds', { skip }, async (t) => {
  const arena = new Arena();
  t.after(() => arena.stop());
  const generator = new CommandGenerator(new SeededRandom(1));
  // These need a script or a function that was loaded before.
  const wanted = dataCommands.filter(({ name }) => !/^(evalsha|fcall)/.test(name));
  const missing = () => wanted.filter(({ name }) => !arena.counts.succeeded.has(name));
  for (let round = 0; round < 30 && missing().length > 0; round++) {
    const drafts = [fillCommands, ...missing().map((command) => [generator.draft(command)])];
    const steps = drafts.map((some) => ({ database: 0, mode: 'pipeline', drafts: some }) as const);
    assert.ifError(await examine(arena, { version: 2, steps }));
  }
  assert.deepEqual(
    missing().map(({ name }) => name),
    [],
  );
});

/** Each text is a pipeline on the data of `fillCommands`. A semicolon separates its commands. */
const boundaryCommands = [
  'ZREMRANGEBYSCORE sorted-set1 0x0p2000 inf; ZADD z 0x0p2000 a; ZCOUNT z 0\0x 1',
  'LTRIM list1 0 9223372036854775807; LSET list1 -9223372036854775808 a',
  'ZRANGESTORE z sorted-set1 -inf inf BYSCORE LIMIT 0 9223372036854775807; ZRANGE z 0 1 REV REV',
  'DUMP hash1; GEOPOS geo1 a b; ZADD geo1 inf a -1 b 1.5 c; GEOPOS geo1 a b c; GEOHASH geo1 c',
  'ZADD geo1 -2.25 a; GEOHASH geo1 a',
  'LPUSH list1 1; SORT list1 STORE l FOO; SORT list1 BY nosort DESC STORE l; SORT list1 BY nosort DESC',
  'SET w1 5; INCRBY w2 -9; SORT list1 BY w* GET w*; SET w1 -20; SORT list1 BY w*',
  'SSCAN set1 -1; SCAN +0; MEMORY USAGE set1 SAMPLES x; HRANDFIELD hash1 4611686018427387904 WITHVALUES',
  'XRANGE stream1 +1-+1 2\0; XCLAIM stream1 a b 0 1-1 RETRYCOUNT -1; XREAD BLOCK 2147483648 STREAMS stream1 $',
  'BLPOP list1 1e-400; SDIFF set1 set1; SDIFF set1 s s; SINTERCARD 2 set1 set1; ZDIFFSTORE z 3 sorted-set1 set1 set1',
  'SET string1 1; APPEND string1; SETRANGE string1; ZUNION 1.5 sorted-set1 set1 set1',
  'XCLAIM stream1 a b 0 1-1 1-1 TIME -1; XDEL stream1 2-1; XAUTOCLAIM stream1 a b 50000000 -',
  'ZINCRBY z 36028797018963968 a; XTRIM stream1 MINID 0 MINID 0; BITFIELD bitmap1 GET i08 0',
  'GETEX string1 PERSIST PERSIST; GETEX string1 EX 0 EX 50000000; XCLAIM stream1 a b 0 +1-1',
  'APPEND a; APPEND a 1; APPEND a; APPEND b 1; APPEND b; APPEND c; LPOP; ZUNIONSTORE z; EXPIRE; APPEND a',
  'SETEX hash1 9007199254740992 1; PSETEX list1 9007199254740992 1; XADD s NOMKSTREAM x-* a 1; XADD s 1-1-* a 1',
  'PING 2 2; PING 2; ECHO',
  'SADD s 1 2 3 4 5 6 7 8 9; SADD t 1; SDIFF s t set1',
  'SET a 1; SET \xff\xfedb\xfe\xff\0\x01a 1; SET b 1',
  'XSETID stream1 9-9 ENTRIESADDED 9223372036854775807; XADD stream1 * a 1; XGROUP SETID stream1 a 0 ENTRIESREAD 9223372036854775807',
];

test('commands with boundary values pass all checks, in a pipeline, a transaction and a script', {
  skip,
}, async (t) => {
  const arena = new Arena();
  t.after(() => arena.stop());
  for (const text of boundaryCommands)
    for (const mode of ['pipeline', 'multi', 'script'] as const) {
      const drafts = text.split('; ').map((line) => line.split(' '));
      const filled = { database: 0, mode: 'pipeline', drafts: fillCommands } as const;
      assert.ifError(await examine(arena, { version: 2, steps: [filled, { database: 0, mode, drafts }] }));
    }
});

test('random commands with boundary values pass all checks', { skip }, async (t) => {
  const arena = new Arena();
  t.after(() => arena.stop());
  for (let seed = 1; seed <= seeds; seed++) assert.ifError(await runSeed(arena, seed, 20_000));
  const { commands, compared } = arena.counts;
  assert.ok(compared > commands / 2, `only ${compared} replies to ${commands} commands were compared`);
});

test('the probe sees a script that blocks the node while observers are connected', {
  skip: skip || onlyInFullRun,
}, async () => {
  const search = new BlockSearch();
  const script = 'local sum = 0 for i = 1, 3e7 do sum = sum + i end';
  const requests = [{ door: 'JSON', draft: ['EVAL', script, '0'], isBulkWrite: true }] as const;
  const few = Object.keys(observers).filter((name) => !/patterns|longest/.test(name));
  // Monitors begin last, or they would quote 16 MB of channels. That takes 50 ms, or up to a second on a busy machine.
  few.sort((one, other) => Number(one.startsWith('monitor')) - Number(other.startsWith('monitor')));
  assert.ifError(await search.run({ observers: few, requests }, 'a script'));
  assert.ok(search.longestBulkMs >= 20, `${search.longestBulkMs} ms`);
});
