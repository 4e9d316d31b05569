import assert from 'node:assert/strict';
import { mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, clientBin, dcacheBin, Node, run } from '../support/harness.ts';
import { buildReleased, whyNotReleased } from '../support/released.ts';

const client = (node: Node, ...args: string[]) =>
  run(process.execPath, [clientBin, '--addr', `127.0.0.1:${node.rpcPort}`, ...args]);

const shows = (node: Node, pattern: RegExp) =>
  eventually(`the status of ${node.name} matches ${pattern}`, async () =>
    pattern.test(JSON.stringify(await node.status())),
  );

/** Three servers with disks. */
async function threeServers(t: TestContext) {
  const directory = temporaryDirectory('dcache-runbooks-');
  const create = (name: string) =>
    Node.create(name, ['--resp', '--grpc', '--in-memory=false', '--data-dir', join(directory, name)]);
  const nodes = [await create('a'), await create('b'), await create('c')] as const;
  const cluster = new Cluster([...nodes]);
  t.after(() => cluster.destroy());
  const keys: string[] = [];
  return {
    directory,
    nodes,
    cluster,
    start(node: Node, backup?: string): Node {
      const flags = backup ? ['--backup', pathToFileURL(join(directory, backup)).href] : [];
      return node.start('--bootstrap-expect', '3', '--join', nodes.map((one) => one.serfAddress).join(), ...flags);
    },
    moveAway: ({ name }: Node) => renameSync(join(directory, name), join(directory, `${name}-${keys.length}`)),
    async write(node: Node): Promise<void> {
      const key = `key${keys.length}`;
      await eventually('a write succeeds', async () => (await node.set(key, key)).status < 300);
      keys.push(key);
    },
    async check(node: Node): Promise<void> {
      for (const key of keys) await eventually(`${key} exists`, async () => (await node.get(key)).text === key);
    },
  };
}

test('with a backup, an upgrade survives an outage of the object store and a lost node, and both downgrades work', {
  skip: onlyInFullRun || whyNotReleased(),
}, async (t) => {
  const { directory, nodes, cluster, start, moveAway, write, check } = await threeServers(t);
  const [a, b, c] = nodes;
  const released = (await buildReleased(directory)).server;
  const install = async (bin: string, some: readonly Node[], backup = 'volume/backup'): Promise<void> => {
    await Promise.all(some.map((node) => node.stop()));
    for (const node of some) start(Object.assign(node, { bin }), backup);
    await cluster.formed(3);
  };
  const save = async (name: string) => assert.equal((await client(a, 'snapshot-save', join(directory, name))).code, 0);
  mkdirSync(join(directory, 'volume'));
  await install(released, nodes);
  await write(a);
  await save('before.dcache');
  await install(dcacheBin, [a]);
  for (const node of nodes) await shows(node, /"toleratedFailures":1/);

  renameSync(join(directory, 'volume'), join(directory, 'unmounted'));
  await write(a);
  await shows(a, /cannot rely on the backup/);
  await b.kill();
  await write(c);
  await shows(a, /"toleratedFailures":0/);
  renameSync(join(directory, 'unmounted'), join(directory, 'volume'));
  for (const node of [b, c]) await install(dcacheBin, [node]);
  await write(b);

  // The rolling downgrade.
  await install(released, [c]);
  await check(c);
  for (const node of nodes) await shows(node, /"toleratedFailures":1,"lostNodes":\[\]}/);

  // The downgrade through a snapshot.
  await save('now.dcache');
  await Promise.all(nodes.map((node) => node.stop()));
  nodes.forEach(moveAway);
  await install(released, nodes, 'volume/new-backup');
  assert.equal((await client(a, 'snapshot-restore', join(directory, 'now.dcache'))).code, 0);
  await check(b);
});

test('after a takeover, nodes with their old disks stop, and join with empty ones', async (t) => {
  const { nodes, cluster, start, moveAway, write, check } = await threeServers(t);
  const [survivor, ...abandoned] = nodes;
  // Separate backups count as none.
  const startOwn = (node: Node): Node => start(node, `backup-of-${node.name}`);
  nodes.forEach(startOwn);
  await cluster.formed(3);
  await shows(survivor, /backup-of-a is not shared with b, c/);
  await Promise.all(abandoned.map((node) => node.kill()));
  const takeOver = () => client(survivor, '--timeout', '30s', 'redis', 'CLUSTER', 'FAILOVER', 'TAKEOVER');
  await eventually('the takeover succeeds', async () => {
    await takeOver();
    return (await survivor.status()).servers.length === 1;
  });
  await write(survivor);
  await survivor.kill();
  abandoned.forEach(startOwn);
  await cluster.leader();
  startOwn(survivor);
  for (const node of abandoned) {
    await eventually(`${node.name} stops`, () => !node.isRunning);
    assert.notEqual(await startOwn(node).exited(), 0);
    assert.match(node.output, /continued without it after CLUSTER FAILOVER TAKEOVER.* Move --data-dir/);
    moveAway(node);
  }
  await write(survivor);
  abandoned.forEach(startOwn);
  await cluster.formed(3);
  await check(abandoned[0]);
});
