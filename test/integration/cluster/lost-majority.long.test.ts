/** A cluster in memory continues after a majority of its nodes has restarted without data. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Change, Client } from '#client';
import { eventually, onlyInFullRun } from '#testing';
import { Cluster, clientBin, http, Node, run } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const addressOf = (node: Node): string => `127.0.0.1:${node.rpcPort}`;

test('after two of three nodes have restarted, a cache serves again, empty, with higher revisions', () =>
  restartMajority([], 404));

test('after two of three nodes without eviction have restarted, the keys of the third remain', () =>
  restartMajority(['--eviction', 'none'], 200));

/** `status` is the expected response to a read of a key that the survivor had. */
async function restartMajority(flags: readonly string[], status: number): Promise<void> {
  const cluster = await Cluster.start(3, [...flags]);
  const [survivor, ...lost] = cluster.nodes as [Node, Node, Node];
  await using client = new Client({ address: cluster.nodes.map(addressOf), timeoutMs: 30_000 });
  const watching = new AbortController();
  const changes: Change[] = [];
  const watch = (async () => {
    for await (const change of client.watch({ signal: watching.signal })) changes.push(change);
  })().catch((error: Error) => assert.ok(watching.signal.aborted, error.stack));
  try {
    const before = await client.set('lock', 'mine');
    await eventually('the watch has begun', async () => {
      await client.set('first', '1');
      return changes.length > 0;
    });
    assert.equal((await survivor.get('lock')).status, 200);
    const pay = () => http(survivor.rpcPort, 'POST', '/balance?add=100', { headers: { 'idempotency-key': 'pay-1' } });
    assert.equal(Number((await pay()).text), 100);
    await Promise.all(lost.map((node) => node.kill()));
    for (const node of lost) node.start('--join', survivor.serfAddress);
    await cluster.formed(3);
    for (const node of cluster.nodes) assert.equal((await node.get('lock')).status, status);
    assert.equal(Number((await pay()).text), 100, 'the retry must not add to a balance that has survived');
    await assertLossIsReported(cluster.nodes, status === 200 ? 'keep-keys' : 'reset');
    const after = await client.set('lock', 'theirs');
    assert.ok(after > before, `${after} is above ${before}`);
    await eventually('the watch goes on', () => changes.at(-1)?.revision === after);
    assert.ok(
      changes.some(({ kind }) => kind === 'compacted'),
      'the watch reports that it does not know all changes',
    );
    assert.match(
      survivor.output,
      /a majority of the voters \(.+\) restarted without data; acknowledged writes may be lost/,
    );
    assert.match((await http(survivor.rpcPort, 'GET', '/-/metrics')).text, /^dcache_renewals_total 1$/m);
    await cluster.converged();
  } finally {
    watching.abort();
    await watch;
    await cluster.destroy();
  }
}

/** Checks that every node reports exactly one loss: in its metrics, on its page and in its status. */
async function assertLossIsReported(nodes: readonly Node[], cause: string): Promise<void> {
  for (const { rpcPort, name } of nodes) {
    const read = async (path: string): Promise<string> => (await http(rpcPort, 'GET', path)).text;
    await eventually(`${name} counts it`, async () => /^dcache_write_losses_total 1$/m.test(await read('/-/metrics')));
    assert.equal(JSON.parse(await read('/-/overview')).recovery.last.cause, cause);
  }
  const { stdout } = await run(process.execPath, [clientBin, '--addr', addressOf(nodes.at(-1)!), 'status']);
  assert.equal(stdout.match(/^at \d{4}-.*Z, the cluster /gm)?.length, 1, stdout);
}

test('every node reports a takeover, also a node that joins later', async (t) => {
  const cluster = await Cluster.start(3, ['--resp', '--grpc']);
  t.after(() => cluster.destroy());
  const [survivor, ...lost] = cluster.nodes as [Node, Node, Node];
  await Promise.all(lost.map((node) => node.kill()));
  await eventually('there is no leader', async () => !(await survivor.status()).leader);
  const wire = new RespWire(survivor.rpcPort);
  t.after(() => wire.close());
  assert.match(await wire.send('CLUSTER', 'FAILOVER', 'TAKEOVER'), /OK/);
  lost[0].start('--join', survivor.serfAddress);
  await cluster.formed(2);
  await assertLossIsReported([survivor, lost[0]], 'takeover');
});

test('after one of two nodes has restarted, every acknowledged write is still there', async () => {
  const cluster = await Cluster.start(2);
  const [one, other] = cluster.nodes as [Node, Node];
  await using client = new Client({ address: cluster.nodes.map(addressOf), timeoutMs: 30_000 });
  try {
    for (let i = 0; i < 100; i++) await client.set(`key-${i}`, String(i));
    await one.kill();
    one.start('--join', other.serfAddress);
    await cluster.formed(2);
    for (let i = 0; i < 100; i++) assert.equal((await one.get(`key-${i}`)).text, String(i));
    await client.set('next', '1');
    assert.match((await http(other.rpcPort, 'GET', '/-/metrics')).text, /^dcache_write_losses_total 0$/m);
    await cluster.converged();
  } finally {
    await cluster.destroy();
  }
});

test('if the other voters stop while the last one is paused, it continues with all data', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3);
  try {
    const leader = await cluster.leader();
    const [survivor, follower] = (await cluster.followers()) as [Node, Node];
    await leader.set('key', 'kept');
    await cluster.converged();
    survivor.signal('SIGSTOP');
    // No member can take over from the second node, so it stops as a voter.
    for (const node of [follower, leader]) {
      node.signal('SIGTERM');
      await eventually(`${node.name} stops`, () =>
        /left the cluster|last voter|stopping without leaving/.test(node.output),
      );
    }
    survivor.signal('SIGCONT');
    await eventually('a write', async () => (await survivor.set('next', '1')).status === 200);
    assert.equal((await survivor.get('key')).text, 'kept');
    assert.match(survivor.output, /stopped permanently; the remaining members have every acknowledged write/);
  } finally {
    await cluster.destroy();
  }
});

test('after all voters have restarted at once, the cluster continues with a member that did not vote', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = new Cluster(
    await Promise.all([1, 2, 3, 4, 5].map((at) => Node.create(`node${at}`, ['--voters', '3']))),
  );
  const [founder, ...others] = cluster.nodes as [Node, ...Node[]];
  const votersAt = async (node: Node): Promise<string[]> =>
    (await node.status()).servers.filter(({ voteStatus }) => voteStatus === 'Voter').map(({ id }) => id);
  const isFormed = async (): Promise<boolean> => {
    const views = await Promise.all(cluster.nodes.map((node) => node.status()));
    return views.every(({ isReady, servers }) => isReady && servers.length === 5);
  };
  try {
    founder.start('--bootstrap');
    for (const node of others) node.start('--join', founder.serfAddress);
    await eventually('five members', isFormed);
    await founder.set('key', 'value');
    const names = await votersAt(founder);
    assert.equal(names.length, 3);
    const lost = cluster.nodes.filter(({ name }) => names.includes(name));
    const left = cluster.nodes.filter(({ name }) => !names.includes(name));
    await Promise.all(lost.map((node) => node.kill()));
    for (const node of lost) node.start('--join', left[0]!.serfAddress);
    await eventually('five members again', isFormed, 60_000);
    for (const node of cluster.nodes) assert.equal((await node.get('key')).status, 404);
    assert.equal((await founder.set('key', 'next')).status, 200);
    await cluster.converged();
  } finally {
    await cluster.destroy();
  }
});
