import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { eventually } from '@dcache/testing';
import { Cluster, Node } from '../support/harness.js';
import { buildReleased, whyNotReleased } from '../support/released.js';
import { RespWire } from '../support/resp-wire.js';

/** Version 0.4.0, the first with a backup. */
const commit = '922b91e61b902c39cb2f9a4c83e996c92f3afc77';

test('version 0.4.0 hands its backup over, and starts from it again with all data', {
  skip: whyNotReleased(),
}, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-backup-upgrade-'));
  const place = join(folder, 'backup');
  const flags = ['--resp', '--standalone', '--backup', pathToFileURL(place).href, '--backup-takeover', '10m'];
  const [old, next] = [await Node.create('old', flags), await Node.create('next', flags)];
  t.after(async () => {
    await Promise.all([old.kill(), next.kill()]);
    rmSync(folder, { recursive: true, force: true });
  });
  const start = (node: Node): Promise<unknown> => new Cluster([node.start()]).formed(1);
  const call = async (node: Node, ...words: string[]): Promise<string | undefined> => {
    const wire = new RespWire(node.rpcPort);
    return (await wire.pipeline([words]).finally(() => wire.close()))[0];
  };
  old.bin = (await buildReleased(folder, commit)).server;
  await start(old);
  await call(old, 'INCR', 'n');
  await start(next);
  assert.equal(await call(next, 'INCR', 'n'), ':2\r\n');
  // The old version must read a snapshot of this one, and the records after it.
  await call(next, 'BGSAVE');
  await eventually('the snapshot is uploaded', () => readdirSync(join(place, 'snapshots')).length === 2);
  await call(next, 'INCR', 'n');
  assert.deepEqual(await Promise.all([next.stop(), old.stop()]), [0, 0]);
  await start(old);
  assert.equal(await call(old, 'INCR', 'n'), ':4\r\n');
});
