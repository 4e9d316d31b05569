import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { silentLogger } from '#base';
import { BackupWarning } from './backup-warning.ts';

/** The usable space, in MiB, at which a node warns. */
function warnedAt(backup: string): number[] {
  const sizes: number[] = [];
  let usableMib = 0;
  const warning = new BackupWarning(
    { backup, dataDir: tmpdir() },
    { ...silentLogger, warn: () => sizes.push(usableMib) },
  );
  for (usableMib of [8_000, 5_000, 3_000, 2_000, 1_500, 900, 900])
    warning.check(usableMib * 1_048_576, usableMib <= 2_000);
  return sizes;
}

test('a backup on the volume of the data causes warnings while space is left, and another one causes none', () => {
  assert.deepEqual(warnedAt(pathToFileURL(tmpdir()).href), [3_000, 2_000, 900]);
  assert.deepEqual(warnedAt('s3://bucket/app'), []);
});
