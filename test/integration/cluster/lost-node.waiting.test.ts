import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '@dcache/testing';
import { Cluster, clientBin, http, Node, run } from '../support/harness.js';

const flags = ['--remove-failed-after', '1s'];

const shows = (nodes: readonly Node[], members: number, toleratedFailures: number, lostNodes: readonly string[]) =>
  eventually(`${members} members survive ${toleratedFailures} failures, and have lost [${lostNodes}]`, async () => {
    const pages = await Promise.all(nodes.map(({ rpcPort }) => http(rpcPort, 'GET', '/-/overview')));
    const expected = JSON.stringify([members, { toleratedFailures, lostNodes }]);
    return pages
      .map(({ text }) => JSON.parse(text))
      .every((page) => JSON.stringify([page.members.length, page.status.faultTolerance]) === expected);
  });

test('a dead node stays in the status until it is replaced or forgotten, and one that leaves does not', async (t) => {
  const cluster = await Cluster.start(3, flags);
  t.after(() => cluster.destroy());
  const leader = await cluster.leader();
  const [dead, follower] = (await cluster.followers()) as [Node, Node];
  const client = (...args: string[]) =>
    run(process.execPath, [clientBin, '--addr', `127.0.0.1:${leader.rpcPort}`, ...args]);
  const join = async (name: string): Promise<Node> => {
    const node = (await Node.create(name, flags)).start('--join', leader.serfAddress);
    cluster.nodes.push(node);
    await shows([leader, follower], 3, 1, []);
    return node;
  };

  await shows(cluster.nodes, 3, 1, []);
  assert.match((await client('status')).stdout, /survives 1 more failure\n/);
  await dead.kill();
  await shows([leader, follower], 2, 0, [dead.name]);
  const { code, stdout } = await client('status');
  assert.equal(code, 0);
  assert.match(stdout, new RegExp(`${dead.name} failed and was removed.*\\n.*one more voter failure will stop`));

  await (await join('replacement')).kill();
  await shows([leader, follower], 2, 0, ['replacement']);
  // A node that has started after the failure shows it, too, and can forget it as the leader.
  await follower.stop();
  follower.start('--join', leader.serfAddress);
  await shows([leader, follower], 2, 0, ['replacement']);
  await eventually('it leads', async () => (await client('transfer-leadership', follower.name)).code === 0);
  assert.equal((await client('leave', 'replacement')).code, 0);
  await shows([leader, follower], 2, 0, []);
  assert.equal((await client('leave', 'stranger')).code, 3);

  await follower.stop();
  await shows([leader], 1, 0, []);
});
