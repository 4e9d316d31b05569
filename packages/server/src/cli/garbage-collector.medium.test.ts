import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

/** Allocates objects that survive a collection, which makes the young generation grow. Prints its highest capacity. */
const program = `
  import { getHeapSpaceStatistics } from 'node:v8';
  import { tuneGarbageCollector } from '${new URL('./garbage-collector.js', import.meta.url)}';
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
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module'], {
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
