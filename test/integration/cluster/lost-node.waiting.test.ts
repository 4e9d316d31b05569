import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client } from '#client';
import { eventually } from '#testing';
import { Cluster, clientBin, http, Node, run } from '../support/harness.ts';

const flags = ['--remove-failed-after', '1s'];

const shows = (nodes: readonly Node[], members: number, toleratedFailures: number, lostNodes: readonly string[]) =>
  eventually(`${members} members survive ${toleratedFailures} failures, and have lost [${lostNodes}]`, async () => {
    const pages = await Promise.all(nodes.map(({ rpcPort }) => http(rpcPort, 'GET', '/-/overview')));
    const expected = JSON.stringify([members, { toleratedFailures, lostNodes }]);
    return pages
      .map(({ text }) => JSON.parse(text))
      .every((page) => JSON.stringify([page.members.length, page.status.faultTolerance]) === expected);
  });

async function gaugesAre(node: Node, value: number): Promise<void> {
  const { text } = await http(node.rpcPort, 'GET', '/-/metrics');
  for (const name of ['lost_members', 'unhealthy_members', 'cluster_warnings'])
    assert.match(text, new RegExp(`^dcache_${name} ${value}$`, 'm'));
}

test('a dead node stays in the status until it is replaced or forgotten, and one that leaves does not', async (t) => {
  const cluster = await Cluster.start(3, flags);
  t.after(() => cluster.destroy());
  const leader = await cluster.leader();
  const [dead, follower] = (await cluster.followers()) as [Node, Node];
  const client = (...args: string[]) =>
    run(process.execPath, [clientBin, '--addr', `127.0.0.1:${leader.rpcPort}`, ...args]);
  const add = async (name: string): Promise<Node> => {
    const node = (await Node.create(name, flags)).start('--join', leader.serfAddress);
    cluster.nodes.push(node);
    await shows([leader, follower], 3, 1, []);
    return node;
  };

  await shows(cluster.nodes, 3, 1, []);
  assert.match((await client('status')).stdout, /survives 1 more failure\n/);
  await dead.kill();
  await shows([leader, follower], 2, 0, [dead.name]);
  await gaugesAre(follower, 1);
  assert.match(follower.output, new RegExp(`"peer":"${dead.name}"[^]*"${dead.name} has failed`));
  const { code, stdout } = await client('status');
  assert.equal(code, 0);
  assert.match(stdout, new RegExp(`${dead.name} failed and was removed.*\\n.*one more voter failure will stop`));

  await (await add('replacement')).kill();
  await shows([leader, follower], 2, 0, ['replacement']);
  // A node that has started after the failure shows it, too, and can forget it as the leader.
  await follower.stop();
  follower.start('--join', leader.serfAddress);
  await shows([leader, follower], 2, 0, ['replacement']);
  await eventually('it leads', async () => (await client('transfer-leadership', follower.name)).code === 0);
  assert.equal((await client('leave', 'replacement')).code, 0);
  await shows([leader, follower], 2, 0, []);
  await gaugesAre(leader, 0);
  assert.equal((await client('leave', 'stranger')).code, 3);

  await follower.stop();
  await shows([leader], 1, 0, []);
});

test('a durable cluster still reports a lost node after all nodes have restarted, until that node returns', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  const cluster = await Cluster.start(3, (name) => [
    ...flags,
    '--in-memory=false',
    '--data-dir',
    join(directory, name),
  ]);
  t.after(async () => {
    await cluster.destroy();
    rmSync(directory, { recursive: true });
  });
  const [first, second, dead] = cluster.nodes as [Node, Node, Node];
  await dead.kill();
  await shows([first, second], 2, 0, [dead.name]);
  await Promise.all([first.stop(), second.stop()]);
  first.start('--join', second.serfAddress);
  second.start('--join', first.serfAddress);
  await shows([first, second], 2, 0, [dead.name]);
  dead.start('--join', first.serfAddress);
  await shows(cluster.nodes, 3, 1, []);
});

test('a node that is full and may not evict has a warning until its keys are deleted', async (t) => {
  const cluster = await Cluster.start(1, ['--max-bytes', '1mb', '--eviction', 'none']);
  t.after(() => cluster.destroy());
  const [node] = cluster.nodes as [Node];
  const status = () => run(process.execPath, [clientBin, '--addr', `127.0.0.1:${node.rpcPort}`, 'status']);
  let count = 0;
  while ((await node.set(`key${count}`, 'x'.repeat(20_000))).status === 200) count++;
  const { code, stdout } = await status();
  assert.equal(code, 0);
  assert.match(stdout, /the cache is full/);
  while (count > 0) await http(node.rpcPort, 'DELETE', `/key${--count}`);
  assert.doesNotMatch((await status()).stdout, /the cache is full/);
});

test('a durable node can be removed as soon as it has stopped, and is not reported as lost', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  const cluster = await Cluster.start(3, (name) => ['--in-memory=false', '--data-dir', join(directory, name)]);
  t.after(async () => {
    await cluster.destroy();
    rmSync(directory, { recursive: true });
  });
  const [leader, [follower, stopped]] = [await cluster.leader(), await cluster.followers()];
  await stopped!.stop();
  await using client = new Client({ address: `127.0.0.1:${leader.rpcPort}` });
  await client.admin.leave(stopped!.name);
  await eventually('gossip reports that it has left', async () =>
    /^serf_members{status="left"} 1$/m.test((await http(leader.rpcPort, 'GET', '/-/metrics')).text),
  );
  await shows([leader, follower!], 2, 0, []);
});
