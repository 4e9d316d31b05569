/** docs/design/compatibility.md lists the formats. `write-stored-data.ts` has made the files. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { createCache } from '#bcache';
import { onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, clientBin, Node, run } from '../support/harness.ts';
import { released } from '../support/released.ts';
import { repliesTo, storedBackupKey, unpackStored } from '../support/stored-data.ts';

/** The releases before 0.4.0. */
const withoutBackup = released.slice(-5);
/** The releases before 0.7.0. */
const withoutEncryption = released.slice(-8);
/** The last release, the last one whose peers are rejected, and the first one. */
const inGate = [released[0], released.at(-12), released.at(-1)];

for (const commit of released)
  test(`this version opens all data that ${commit.slice(0, 8)} has stored`, {
    skip: !inGate.includes(commit) && onlyInFullRun,
  }, async (t) => {
    const directory = temporaryDirectory('dcache-stored-');
    const nodes: Node[] = [];
    t.after(() => Promise.all(nodes.map((node) => node.kill())));
    const { values, reads } = unpackStored(commit, directory);
    const start = async (...flags: string[]): Promise<Node> => {
      const node = await Node.create('node1', ['--resp', '--grpc', '--standalone', ...flags]);
      nodes.push(node);
      await new Cluster([node.start()]).formed(1);
      return node;
    };
    const check = async (node: Node, expected = reads): Promise<void> => {
      for (const [key, value] of Object.entries(values)) assert.equal((await node.get(key)).text, value, key);
      for (const [[, key], reply] of await repliesTo(
        node.rpcPort,
        Object.keys(values).map((key) => ['TTL', key]),
      ))
        assert.match(reply, /[13579]$/.test(key!) ? /^:\d{9}/ : /^:-1/, key);
      assert.deepEqual(
        await repliesTo(
          node.rpcPort,
          expected.map(([command]) => command),
        ),
        expected,
      );
      await node.kill();
    };
    await check(await start('--in-memory=false', '--data-dir', join(directory, 'data')));

    const empty = await start();
    const restored = await run(process.execPath, [
      clientBin,
      '--addr',
      `127.0.0.1:${empty.rpcPort}`,
      'snapshot-restore',
      join(directory, 'saved.dcache'),
    ]);
    assert.equal(restored.code, 0, restored.stderr);
    // A restore keeps the settings of its target.
    await check(
      empty,
      reads.filter(([[name]]) => name !== 'CONFIG'),
    );

    const backup = join(directory, 'backup');
    assert.equal(existsSync(backup), !withoutBackup.includes(commit));
    if (existsSync(backup)) await check(await start('--backup', pathToFileURL(backup).href));
    const encrypted = [
      '--backup',
      pathToFileURL(join(directory, 'encrypted-backup')).href,
      '--backup-key',
      storedBackupKey,
    ];
    if (!withoutEncryption.includes(commit)) await check(await start(...encrypted));

    if (commit === released.at(-1)) return;
    await using cache = await createCache();
    await cache.load(join(directory, 'saved.bcache'));
    assert.deepEqual(cache.get('row'), { id: 1, at: new Date(0), tags: new Set(['a']), names: new Map([[1, 'a']]) });
  });
