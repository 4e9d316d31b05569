import assert from 'node:assert/strict';
import { mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { SeededRandom, silentLogger, systemClock } from '#base';
import { SimulatedDisk } from '#raft/testing';
import { seedCount, temporaryDirectory } from '#testing';
import { LocalLog } from './local-log.ts';

async function modeOf(path: string): Promise<number> {
  return (await stat(path)).mode & 0o777;
}

test('only the user of the node can access a new data directory, and an existing one keeps its mode', async () => {
  const folder = temporaryDirectory('dcache-home-');
  const given = join(folder, 'given');
  await mkdir(given, { mode: 0o755 });
  for (const dataDir of [join(folder, 'new', 'deep'), given]) {
    const home = await LocalLog.open({
      inMemory: false,
      dataDir,
      name: 'n1',
      clock: systemClock,
      logger: silentLogger,
    });
    await home.adoptCluster('c1');
    const entries = await readdir(dataDir, { recursive: true, withFileTypes: true });
    assert.ok(
      entries.some(({ name }) => name === 'dcache.json') && entries.some(({ name }) => name === 'identity.json'),
    );
    // Git may run as another user than the node, for example outside its container.
    for (const entry of entries.filter(({ name }) => name !== '.gitignore'))
      assert.equal(await modeOf(join(entry.parentPath, entry.name)), entry.isDirectory() ? 0o700 : 0o600, entry.name);
    await home.storage.close();
  }
  for (const path of [join(folder, 'new'), join(folder, 'new', 'deep')]) assert.equal(await modeOf(path), 0o700, path);
  assert.equal(await modeOf(given), 0o755);
});

test('the name of the owner in the data directory survives a power failure, like the log', async () => {
  for (let seed = 1; seed <= seedCount(30); seed++) {
    const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
    const open = (name: string): Promise<LocalLog> =>
      LocalLog.open({
        inMemory: false,
        dataDir: '/srv/dcache',
        name,
        clock: systemClock,
        logger: silentLogger,
        fileSystem: disk.mount(),
      });
    const { raftId } = await open('n1');
    disk.crash();
    await assert.rejects(open('n2'), /\/srv\/dcache belongs to node n1, not to n2/, `seed ${seed}`);
    assert.equal((await open('n1')).raftId, raftId);
  }
});

test('if a power failure left an empty name file, the node still starts with its log', async () => {
  const folder = temporaryDirectory('dcache-home-');
  const open = (name: string): Promise<LocalLog> =>
    LocalLog.open({ inMemory: false, dataDir: folder, name, clock: systemClock, logger: silentLogger });
  const first = await open('n1');
  await first.storage.close();
  for (const left of [new Uint8Array(0), new Uint8Array(29)]) {
    await writeFile(join(folder, 'dcache.json'), left);
    const again = await open('n1');
    assert.equal(again.raftId, first.raftId);
    await again.storage.close();
    await assert.rejects(open('n2'), /belongs to node n1/);
  }
});
