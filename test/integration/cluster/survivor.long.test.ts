/** Two of three nodes are lost forever. The data of the third one is saved and restored into a new cluster. */

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { Client } from '#client';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, clientBin, type Node, run } from '../support/harness.ts';

let folder: string;

before(() => {
  folder = temporaryDirectory('dcache-test-');
});

const addressOf = (node: Node): string => `127.0.0.1:${node.rpcPort}`;

const cli = (node: Node, ...args: string[]) => run(process.execPath, [clientBin, '--addr', addressOf(node), ...args]);

/** Returns the values that this node holds for these keys. */
async function heldBy(node: Node, keys: readonly string[]): Promise<Map<string, string>> {
  await using client = new Client({ address: addressOf(node), discover: false });
  const held = new Map<string, string>();
  for (let at = 0; at < keys.length; at += 1_000) {
    const part = keys.slice(at, at + 1_000);
    const entries = await client.getMany(part, { level: 'local' });
    for (const [i, entry] of entries.entries()) if (entry) held.set(part[i]!, Buffer.from(entry.value).toString());
  }
  return held;
}

/** Writes different keys until `isDone`. Returns the acknowledged keys and the sent ones, in order. */
async function writeUntil(
  cluster: Cluster,
  isDone: () => boolean,
): Promise<{ acknowledged: string[]; sent: string[] }> {
  const acknowledged: string[] = [];
  const sent: string[] = [];
  await using client = new Client({ address: cluster.nodes.map(addressOf), timeoutMs: 2_000 });
  for (let n = 0; !isDone(); n++) {
    const key = `key-${n}`;
    sent.push(key);
    try {
      await client.set(key, `value of ${key}`);
      acknowledged.push(key);
    } catch {
      // The outcome of this write is unknown.
    }
  }
  return { acknowledged, sent };
}

/** Kills two of three nodes under load. Returns the third one, and the keys. */
async function loseTwo(cluster: Cluster) {
  let isDone = false;
  const writing = writeUntil(cluster, () => isDone);
  const [survivor] = (await cluster.followers()) as [Node];
  await eventually('much was written', async () => (await survivor.status()).entries > 300);
  await Promise.all(cluster.nodes.filter((node) => node !== survivor).map((node) => node.kill()));
  isDone = true;
  return { survivor, ...(await writing) };
}

/** Restores a snapshot into a new cluster of one node. Returns the values of these keys. */
async function restored(file: string, keys: readonly string[]): Promise<Map<string, string>> {
  const cluster = await Cluster.start(1);
  const [node] = cluster.nodes as [Node];
  try {
    const { code, stderr } = await cli(node, 'snapshot-restore', file);
    assert.equal(code, 0, stderr);
    return await heldBy(node, keys);
  } finally {
    await cluster.destroy();
  }
}

test('in memory, all data of the last of three nodes can be saved and restored into a new cluster', async () => {
  const cluster = await Cluster.start(3);
  try {
    const { survivor, acknowledged, sent } = await loseTwo(cluster);
    const file = join(folder, 'memory');
    const refused = await cli(survivor, 'snapshot-save', file);
    assert.equal(refused.code, 5, 'without a majority nothing proves what was acknowledged last');
    assert.match(refused.stderr, /without a quorum, set the consistency level to local/);
    const saved = await cli(survivor, '--json', 'snapshot-save', '--consistency', 'local', file);
    assert.equal(saved.code, 0, saved.stderr);
    const { id, cluster: of, entries, appliedIndex, appliedTerm, stampMs, level } = JSON.parse(saved.stdout);
    const status = await survivor.status();
    assert.deepEqual([id, of, level], [survivor.name, status.cluster, 'local']);
    assert.deepEqual([appliedIndex, entries], [status.appliedIndex, status.entries]);
    assert.ok(appliedTerm > 0 && Math.abs(stampMs - Date.now()) < 3_600_000, saved.stdout);

    const held = await heldBy(survivor, sent);
    assert.equal(held.size, entries);
    // The survivor may miss the last commits, but no earlier ones.
    const missing = acknowledged.filter((key) => !held.has(key));
    assert.ok(held.size > 300, `${held.size} of ${acknowledged.length}`);
    assert.deepEqual(acknowledged.slice(acknowledged.length - missing.length), missing, 'only the last may be missing');
    assert.deepEqual(await restored(file, sent), held);

    const text = await cli(survivor, 'snapshot-save', '--consistency', 'local', file);
    assert.match(
      text.stdout,
      new RegExp(`from the local state of ${id}: applied index ${appliedIndex}, term ${appliedTerm},`),
    );
    assert.match(text.stdout, /the last acknowledged writes may be missing/);
  } finally {
    await cluster.destroy();
  }
});

test('in memory, the survivor reports that the other nodes have restarted without their data, and what to do', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3, ['--lost-majority', 'wait']);
  const [first, second, third] = cluster.nodes as [Node, Node, Node];
  const lost = /cluster \w+ cannot elect a leader: node1, node2, 2 of its 3 voters, .* without their data/;
  try {
    // One node restarts and becomes a member again. The cluster still has its majority, so nothing must be reported.
    await second.kill();
    second.start('--join', first.serfAddress);
    await cluster.formed(3);
    await Promise.all([first.kill(), second.kill()]);
    for (const node of [first, second]) node.start('--join', third.serfAddress);
    await eventually('the survivor says it', () => lost.test(third.output));
    assert.match(third.output, /Do not stop this node, .*lost-quorum\.md.* --lost-majority=wait keeps/);
  } finally {
    await cluster.destroy();
  }
});

test('on disk, a survivor that restarts alone can save all entries that it knows to be committed', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3, (name) => ['--in-memory=false', '--data-dir', join(folder, name)]);
  try {
    const { survivor, sent } = await loseTwo(cluster);
    await survivor.kill();
    survivor.start();
    const file = join(folder, 'disk');
    const saved = await eventually('it serves', async () => {
      const { code, stdout } = await cli(survivor, '--json', 'snapshot-save', '--consistency', 'local', file);
      return code === 0 && stdout;
    });
    const held = await heldBy(survivor, sent);
    assert.equal(held.size, JSON.parse(saved).entries);
    assert.ok(held.size > 250, `${held.size} of ${sent.length}`);
    assert.deepEqual(await restored(file, sent), held);
  } finally {
    await cluster.destroy();
  }
});

test('a new node without data refuses to save a snapshot, at every read level', async () => {
  const cluster = await Cluster.start(1);
  const lonely = cluster.nodes[0]!;
  try {
    await cluster.destroy();
    lonely.start();
    await eventually('it says what it lacks', async () => {
      const { code, stderr } = await cli(lonely, 'snapshot-save', '--consistency', 'local', join(folder, 'none'));
      return code !== 0 && /has no data yet/.test(stderr);
    });
  } finally {
    await cluster.destroy();
  }
});

test('in memory, the client reports that a majority has restarted without its data, and that a node knows no members', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3, ['--lost-majority', 'wait']);
  try {
    const [first, second, survivor] = cluster.nodes as [Node, Node, Node];
    await Promise.all([first.kill(), second.kill()]);
    for (const node of [first, second]) node.start('--join', survivor.serfAddress);
    await eventually('both are up', async () => {
      for (const node of [first, second]) await node.status();
      return true;
    });
    const { cluster: id } = await survivor.status();
    const lost = `node1 and node2 are no longer members of cluster ${id}`;
    const others = cluster.nodes.map(addressOf).join(',');
    // If the client asks a node that knows no members, it continues with the other addresses.
    for (const address of [addressOf(survivor), `${addressOf(first)},${addressOf(survivor)}`, others]) {
      const { code, stderr } = await run(process.execPath, [clientBin, '--addr', address, 'status']);
      assert.equal(code, 5);
      assert.ok(stderr.includes(lost) && stderr.includes('Lost quorum'), stderr);
    }
    const { code, stdout, stderr } = await cli(first, 'status');
    assert.equal(code, 5);
    assert.match(stdout, /\nnode1 .* follower .* no /, 'its own view is shown');
    assert.match(stderr, /node1 has not joined a cluster yet\. .*--addr.*Lost quorum/);
  } finally {
    await cluster.destroy();
  }
});
