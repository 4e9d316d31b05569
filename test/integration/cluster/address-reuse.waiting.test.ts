/**
 * The address of a dead member is reused by a node of another application. The two clusters must not merge their gossip
 * pools.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, onlyInFullRun } from '#testing';
import { Cluster, http, Node } from '../support/harness.ts';

/** The number of members with this status in the gossip pool of the node. */
async function inPool(node: Node, status: string): Promise<number> {
  const { text } = await http(node.rpcPort, 'GET', '/-/metrics');
  return Number(new RegExp(`^serf_members\\{status="${status}"\\} (\\d+)$`, 'm').exec(text)?.[1] ?? -1);
}

/** The number of failed connections to a peer that belongs to another cluster. */
function refusals({ output }: Node): number {
  const dials = output.split('\n').filter((line) => line.includes('failed to connect to a peer'));
  return dials.filter((line) => line.includes('refused: this node does not belong to cluster')).length;
}

test('an unrelated node at the RPC address of a dead member keeps its data, and the gossip pools stay separate', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3, ['--log-level', 'debug']);
  const dead = (await cluster.followers())[0]!;
  const [one, two] = cluster.nodes.filter((node) => node !== dead) as [Node, Node];
  const other = new Node('other-app', dead.rpcPort, (await Node.create('')).serfPort, []);
  try {
    await dead.kill();
    await eventually('both have given it up', async () =>
      (await Promise.all([inPool(one, 'failed'), inPool(two, 'failed')])).every((failed) => failed === 1),
    );
    other.start('--bootstrap');
    await eventually('a write there', async () => (await other.set('own', 'kept')).status === 200);
    const before = refusals(one) + refusals(two);
    await eventually('dials that it refused since', () => refusals(one) + refusals(two) >= before + 6);
    assert.deepEqual([await inPool(other, 'alive'), await inPool(other, 'failed')], [1, 0]);
    for (const node of [one, two])
      assert.deepEqual([await inPool(node, 'alive'), await inPool(node, 'failed')], [2, 1]);
    assert.equal((await other.get('own')).text, 'kept');
    assert.doesNotMatch(other.output, /several clusters/);
  } finally {
    await Promise.all([cluster.destroy(), other.kill()]);
  }
});
