import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { type NodeStats, nodeMetrics } from './metrics-node.ts';
import { RequestMetrics } from './metrics-requests.ts';
import { SlowLog } from './slow-log.ts';

/** Makes all other statistics 0. */
const withZeros = (given: object): unknown =>
  new Proxy(given, { get: (_, name) => (name in given ? Reflect.get(given, name) : 0) });

test('a lost member has its own gauge, and also counts as unhealthy and as a warning', async () => {
  const requests = new RequestMetrics(new SlowLog(0, new HandClock(), silentLogger));
  const latency = { boundsSeconds: [], counts: [], count: 0, sumSeconds: 0 };
  const status = withZeros({ id: 1, leader: 1, confState: { voters: [1, 2], learners: [] }, progress: [] });
  const node = {
    raft: { stats: withZeros({ commitLatency: latency, appendLatency: latency }), status },
    nameOf: String,
    assessment: () => withZeros({ warnings: ['b has a full disk'], problems: new Map([[2, 'disk full']]) }),
    failedMembers: () => [],
    serf: undefined,
    grants: undefined,
    backup: undefined,
    store: withZeros({}),
    mux: withZeros({ accepted: {}, threads: undefined }),
  };
  const gaugesWith = async (lostNodes: readonly string[]): Promise<number[]> => {
    const { text } = await nodeMetrics(requests, withZeros({ ...node, lostNodes: () => lostNodes }) as NodeStats);
    return ['dcache_lost_members', 'dcache_unhealthy_members', 'dcache_cluster_warnings'].map((name) =>
      Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(text)?.[1]),
    );
  };
  assert.deepEqual(await gaugesWith([]), [0, 1, 1]);
  assert.deepEqual(await gaugesWith(['c']), [1, 2, 2]);
  assert.deepEqual(await gaugesWith(['c', 'd']), [2, 3, 3]);
  assert.deepEqual(await gaugesWith([]), [0, 1, 1]);
});
