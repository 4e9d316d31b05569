import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

/** Allocates objects that survive a collection, which makes the young generation grow. Prints its highest capacity. */
const program = `
  import { getHeapSpaceStatistics } from 'node:v8';
  import { tuneGarbageCollector } from '${new URL('./garbage-collector.ts', import.meta.url)}';
  tuneGarbageCollector(() => 0);
  const kept = [];
  let maxBytes = 0;
  for (let turn = 0; turn < 400; turn++) {
    kept.push(Array.from({ length: 4_000 }, (_, at) => ({ at, turn })));
    await new Promise(setImmediate);
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    maxBytes = Math.max(maxBytes, young.space_used_size + young.space_available_size);
  }
  process.stdout.write(String(maxBytes));`;

function semiSpaceMib(nodeOptions: string): number {
  const env = { ...process.env, NODE_OPTIONS: nodeOptions };
  // While V8 marks for a full collection, it adds pages to the young generation, and frees them afterwards.
  const { stdout, stderr } = spawnSync(process.execPath, ['--no-incremental-marking', '--input-type=module'], {
    input: program,
    env,
    encoding: 'utf8',
  });
  assert.equal(stderr, '');
  return Math.round(Number(stdout) / 2 ** 20);
}

test('the young generation stops growing, unless the operator has set its size', () => {
  assert.ok(semiSpaceMib('') <= 8);
  assert.equal(semiSpaceMib('--max-semi-space-size=16'), 16);
});

/** Prints whether the heap growth is raised after each of four full collections, and how often the limit was read. */
const growthProgram = `
  import { syncBuiltinESMExports } from 'node:module';
  import v8 from 'node:v8';
  import { lendBuffer, returnBuffer } from '${import.meta.resolve('#base')}';
  import { tuneGarbageCollector } from '${new URL('./garbage-collector.ts', import.meta.url)}';
  let flags = [];
  let reads = 0;
  v8.setFlagsFromString = (flag) => flag.includes('heap-growing') && flags.push(flag);
  syncBuiltinESMExports();
  tuneGarbageCollector(() => (reads++, 64 * 2 ** 20));
  const raised = [];
  for (const bytes of [10_000, 100_000, 100_000, 10_000]) {
    flags = [];
    for (let count = 0; count < 500; count++) returnBuffer(lendBuffer(bytes));
    gc();
    while (flags.length === 0) await new Promise(setImmediate);
    raised.push(!flags[0].endsWith('=100'));
  }
  process.stdout.write(JSON.stringify({ raised, reads }));`;

test('the heap growth is raised only while large values are transferred', () => {
  const options = { input: growthProgram, encoding: 'utf8', timeout: 60_000 } as const;
  const { stdout, stderr } = spawnSync(process.execPath, ['--expose-gc', '--input-type=module'], options);
  assert.equal(stderr, '');
  assert.deepEqual(JSON.parse(stdout), { raised: [false, true, true, false], reads: 1 });
});
