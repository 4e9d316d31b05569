/** A cluster has at most `--voters` voters. The other members serve every request, and replace voters that fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, onlyInFullRun } from '#testing';
import { Cluster, Node, ofCluster } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

/** A failed voter is replaced after ten seconds, and a removed member later. */
const patientMs = 90_000;

/** Starts one node with each of these groups of flags, the first one as the founder. */
async function start(common: readonly string[], flags: readonly (readonly string[])[]): Promise<Cluster> {
  const nodes = await Promise.all(flags.map((own, at) => Node.create(`node${at + 1}`, [...common, ...own])));
  for (const [at, node] of nodes.entries())
    node.start(...(at === 0 ? ['--bootstrap'] : ['--join', nodes[0]!.serfAddress]));
  return new Cluster(nodes);
}

/** The names of the voters, when all running nodes are ready and agree on them. */
async function votersOf(cluster: Cluster): Promise<string[] | undefined> {
  const views = await Promise.all(cluster.nodes.filter((node) => node.isRunning).map((node) => node.status()));
  const sets = views.map(({ servers }) =>
    servers
      .filter(({ voteStatus }) => voteStatus === 'Voter')
      .map(({ id }) => id)
      .sort(),
  );
  const isSettled = views.every(({ isReady, leader }) => isReady && leader === views[0]!.leader);
  return isSettled && new Set(sets.map(String)).size === 1 ? sets[0] : undefined;
}

const voters = (cluster: Cluster, what: string, isWanted: (names: readonly string[]) => boolean): Promise<string[]> =>
  eventually(
    what,
    async () => {
      const names = await votersOf(cluster);
      return names && isWanted(names) && names;
    },
    patientMs,
  );

test('seven nodes have five voters; failed ones are replaced, and writes continue down to two nodes', {
  skip: onlyInFullRun || ofCluster.skip,
}, async () => {
  const cluster = await start(['--remove-failed-after', '12s'], [[], [], [], [], [], [], []]);
  const running = (name: string): boolean => cluster.nodes.some((node) => node.name === name && node.isRunning);
  try {
    let names = await voters(cluster, 'five voters', ({ length }) => length === 5);
    const learner = cluster.nodes.find(({ name }) => !names.includes(name))!;
    assert.equal((await learner.set('key', 'value')).status, 200);
    for (const level of ['linearizable', 'lease']) assert.equal((await learner.get('key', level)).text, 'value');
    await eventually('the write has reached it', async () => (await learner.get('key', 'local')).text === 'value');
    for (let left = 6; left >= 2; left--) {
      await cluster.nodes.find(({ name }) => names.includes(name) && running(name))!.kill();
      names = await voters(
        cluster,
        `voters among ${left} nodes`,
        (now) => now.length === Math.min(5, left) && now.every(running),
      );
      for (const node of cluster.nodes.filter((one) => one.isRunning))
        assert.equal((await node.set(`left-${left}`, node.name)).status, 200);
    }
    for (const node of cluster.nodes.filter((one) => one.isRunning))
      assert.equal((await node.get('key')).text, 'value');
  } finally {
    await cluster.destroy();
  }
});

test(
  'a node without a vote serves Redis clients, scripts, locks and watches, and knows when it is cut off',
  ofCluster,
  async () => {
    const cluster = await start(['--resp'], [[], ['--voter=false']]);
    const [voter, learner] = cluster.nodes as [Node, Node];
    const watching = new AbortController();
    const wires: RespWire[] = [];
    try {
      await voters(cluster, 'one voter', (names) => names.join() === voter.name);
      const [one, other] = [new RespWire(learner.rpcPort), new RespWire(voter.rpcPort)];
      wires.push(one, other);
      // Each of these reads what an earlier one has written.
      for (let i = 1; i <= 50; i++) {
        assert.equal(await one.send('INCR', 'count'), `:${i}\r\n`);
        assert.equal(await one.send('GET', 'count'), `$${String(i).length}\r\n${i}\r\n`);
      }
      assert.equal(await one.send('EVAL', "return redis.call('INCRBY', KEYS[1], 5)", '1', 'count'), ':55\r\n');
      assert.equal(await one.send('SET', 'lock', 'mine', 'NX', 'PX', '60000'), '+OK\r\n');
      assert.equal(await other.send('SET', 'lock', 'theirs', 'NX'), '$-1\r\n');
      const popped = one.send('BLPOP', 'list', '30');
      assert.equal(await other.send('RPUSH', 'list', 'item'), ':1\r\n');
      assert.equal(await popped, '*2\r\n$4\r\nlist\r\n$4\r\nitem\r\n');

      const response = await fetch(`http://127.0.0.1:${learner.rpcPort}/-/watch?prefix=w`, { signal: watching.signal });
      const events = response.body!.getReader();
      await eventually('a watch hears of the write', async () => {
        await voter.set('w', 'seen');
        const { value } = await events.read();
        return Buffer.from(value ?? []).includes('"kind":"set","key":"w"');
      });
      await voter.kill();
      await eventually('it is not ready', async () => !(await learner.status()).isReady);
      assert.equal((await learner.get('count', 'local')).text, '55');
    } finally {
      watching.abort();
      for (const wire of wires) wire.close();
      await cluster.destroy();
    }
  },
);

test('nodes with --voter=false do not vote; if one founds the cluster, it hands over', ofCluster, async () => {
  const excluded = ['--voter=false'];
  const cluster = await start([], [excluded, excluded, [], [], []]);
  try {
    await voters(cluster, 'the others vote', (names) => names.join() === 'node3,node4,node5');
    for (const node of cluster.nodes) assert.equal((await node.set('by', node.name)).status, 200);
    // The last voter that leaves in order leaves the data to the others.
    for (const node of cluster.nodes.slice(2)) await node.stop();
    await voters(cluster, 'only excluded nodes are left', ({ length }) => length === 1);
    assert.equal((await cluster.nodes[0]!.get('by')).text, 'node5');
  } finally {
    await cluster.destroy();
  }
});

test('the voters are spread over the zones, and one that fails is replaced in its zone', {
  skip: onlyInFullRun || ofCluster.skip,
}, async () => {
  const zones = ['a', 'a', 'a', 'b', 'b', 'c', 'c'];
  const cluster = await start(
    ['--voters', '3'],
    zones.map((zone) => ['--zone', zone]),
  );
  const zoneOf = (name: string): string => zones[cluster.nodes.findIndex((node) => node.name === name)]!;
  const isSpread = (names: readonly string[]): boolean => names.map(zoneOf).sort().join('') === 'abc';
  try {
    const names = await voters(cluster, 'a voter in each zone', isSpread);
    const lost = names.find((name) => zoneOf(name) === 'b')!;
    await cluster.nodes.find(({ name }) => name === lost)!.kill();
    const now = await voters(cluster, 'its neighbour votes', (after) => !after.includes(lost) && after.length === 3);
    assert.ok(isSpread(now), now.join());
  } finally {
    await cluster.destroy();
  }
});
