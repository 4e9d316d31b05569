/** Scripts of clients of all nodes write one key. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '#testing';
import { Cluster, type Node, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const increment = "return {redis.call('INCR', KEYS[1]), ARGV[1]}";

/** Runs a script again and again until `state` stops it or its node is killed. */
async function count(
  node: Node,
  name: string,
  state: { isOver: boolean; lost: number; readonly seen: number[] },
): Promise<void> {
  const wire = new RespWire(node.rpcPort);
  while (!state.isOver) {
    const reply = await wire.send('EVAL', increment, '1', 'busy', name);
    if (reply === '(closed)') {
      state.lost++;
      return;
    }
    const [, number, by] = /^\*2\r\n:(\d+)\r\n\$\d+\r\n(.*)\r\n$/.exec(reply) ?? assert.fail(reply);
    assert.equal(by, name);
    state.seen.push(Number(number));
  }
  wire.close();
}

test(
  'scripts that write one key on all nodes are applied once each, while the leader is killed three times',
  ofCluster,
  async () => {
    const cluster = await Cluster.start(3, ['--resp']);
    try {
      const state = { isOver: false, lost: 0, seen: [] as number[] };
      const clients: Promise<void>[] = [];
      const begin = (node: Node): void => {
        for (let at = 0; at < 4; at++) clients.push(count(node, `${node.name}-${at}-${clients.length}`, state));
      };
      for (const node of cluster.nodes) begin(node);
      for (let round = 0; round < 3; round++) {
        const before = state.seen.length;
        await eventually('the clients work', () => state.seen.length > before + 200);
        const leader = await cluster.leader();
        await leader.kill();
        const other = cluster.nodes.find((node) => node.isRunning)!;
        leader.start('--join', other.serfAddress);
        await cluster.formed(3);
        begin(leader);
      }
      const before = state.seen.length;
      await eventually('the clients work', () => state.seen.length > before + 200);
      state.isOver = true;
      await Promise.all(clients);
      assert.equal(new Set(state.seen).size, state.seen.length, 'each run had its own effect');
      const wire = new RespWire(cluster.nodes[0]!.rpcPort);
      const total = Number(/\$\d+\r\n(\d+)/.exec(await wire.send('GET', 'busy'))![1]);
      wire.close();
      // A client that lost its connection does not know whether its last script was applied.
      assert.ok(
        total >= state.seen.length && total <= state.seen.length + state.lost,
        `${total}, ${state.seen.length}`,
      );
    } finally {
      await cluster.destroy();
    }
  },
);
