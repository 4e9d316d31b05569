import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Server } from '#server';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, Node } from '../support/harness.ts';
import { buildReleased, whyNotReleased } from '../support/released.ts';
import { RespWire } from '../support/resp-wire.ts';

/** Version 0.4.0, the first with a backup. */
const commit = '922b91e61b902c39cb2f9a4c83e996c92f3afc77';

const start = (node: Node): Promise<unknown> => new Cluster([node.start()]).formed(1);

async function call(node: Pick<Node, 'rpcPort'>, ...words: string[]): Promise<string | undefined> {
  const wire = new RespWire(node.rpcPort);
  return (await wire.pipeline([words]).finally(() => wire.close()))[0];
}

test('version 0.4.0 hands its backup over, and starts from it again with all data', {
  skip: onlyInFullRun || whyNotReleased(),
}, async (t) => {
  const folder = temporaryDirectory('dcache-backup-upgrade-');
  const place = join(folder, 'backup');
  const flags = ['--resp', '--standalone', '--backup', pathToFileURL(place).href, '--backup-takeover', '10m'];
  const [old, next] = [await Node.create('old', flags), await Node.create('next', flags)];
  t.after(() => Promise.all([old.kill(), next.kill()]));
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

test('version 0.5.0 hands over to an instance with discovery, and continues if that deployment fails', {
  skip: onlyInFullRun || whyNotReleased(),
}, async (t) => {
  const folder = temporaryDirectory('dcache-backup-upgrade-');
  const place = join(folder, 'backup');
  const backup = pathToFileURL(place).href;
  const old = await Node.create('old', ['--resp', '--standalone', '--backup', backup, '--backup-takeover', '10m']);
  const options = { addr: '127.0.0.1:0', rpcPort: 0, resp: true, bootstrap: true, backup, backupTakeoverMs: 600_000 };
  const next = new Server(options, { backup: { usesDiscovery: true } });
  t.after(() => Promise.all([old.kill(), next.stop()]));
  old.bin = (await buildReleased(folder, '80e4ae94a01b6708d9e2a490886e8723a9ff8428')).server;
  await start(old);
  await call(old, 'INCR', 'n');
  await next.start();
  await eventually('the new version is ready', () => next.isReady);
  const port = { rpcPort: Number(next.rpcAddr.split(':')[1]) };
  await call(port, 'EVAL', "return redis.call('INCR', 'n')", '0');
  await call(port, 'BGSAVE');
  await eventually('the snapshot is uploaded', () => readdirSync(join(place, 'snapshots')).length === 2);
  await call(port, 'INCR', 'n');
  await next.stop();
  await eventually('the standby is promoted', async () => (await call(old, 'GET', 'n')) === '$1\r\n3\r\n');
  await old.stop();
  await start(old);
  assert.equal(await call(old, 'INCR', 'n'), ':4\r\n');
});
