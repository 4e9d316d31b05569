import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { consumeFirstStartFile, reasonToSkipWait } from './first-start.ts';

test('the file of a first start counts once, and one that cannot be deleted is an error', async () => {
  const folder = temporaryDirectory('dcache-first-');
  const path = join(folder, 'first');
  await writeFile(path, '');
  assert.deepEqual([await consumeFirstStartFile(path), await consumeFirstStartFile(path)], [true, false]);
  await assert.rejects(consumeFirstStartFile(folder), /failed to delete --first-start-file \S+/);
});

test('a founder that other machines can reach waits, unless it is standalone or both of its ports are new', async () => {
  const why = (port: number, rpcPort: number, standalone = false): Promise<string | undefined> =>
    reasonToSkipWait({ standalone, serfAddress: { host: '10.0.0.1', port }, rpcPort }, 9_000);
  assert.deepEqual(
    [await why(9_000, 9_200), await why(0, 9_200), await why(9_000, 0)],
    [undefined, undefined, undefined],
  );
  assert.equal(await why(0, 0), "no other node knows this node's ports");
  assert.equal(await why(9_000, 9_200, true), '--standalone is set');
});
