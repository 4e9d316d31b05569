/** Clients leave a node that has stopped responding. No timeout of theirs is short enough to do that here. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Client } from '#client';
import { eventually, freePort } from '#testing';
import { Cluster, http, type Node } from '../support/harness.ts';
import { RespWire } from '../support/resp-wire.ts';

const sentinelPorts = new Map<string, number>();
let cluster: Cluster;

before(async () => {
  const flags = new Map<string, string[]>();
  for (const name of ['node1', 'node2', 'node3']) {
    sentinelPorts.set(name, await freePort());
    flags.set(name, [`--redis-port=${await freePort()}`, `--sentinel-port=${sentinelPorts.get(name)}`]);
  }
  cluster = await Cluster.start(3, (name) => flags.get(name)!);
});
after(() => cluster?.destroy());

const times = <Result>(length: number, call: (at: number) => Result): Result[] =>
  Array.from({ length }, (_, at) => call(at));

async function whileFrozen(nodes: readonly Node[], run: () => Promise<void>): Promise<void> {
  for (const node of nodes) node.signal('SIGSTOP');
  try {
    await run();
  } finally {
    for (const node of nodes) node.signal('SIGCONT');
  }
  await cluster.converged();
}

for (const role of ['leader', 'follower'])
  test(`calls move away from a frozen ${role}, take effect once and in order, and return when it wakes`, async () => {
    const frozen = role === 'leader' ? await cluster.leader() : (await cluster.followers())[0]!;
    const address = cluster.nodes.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`);
    // An unanswered keepalive PING would close the connection after a longer time than this.
    await using client = new Client({ address, timeoutMs: 25_000, attemptTimeoutMs: 25_000 });
    await client.set(`${role}:taken`, 'x');
    await Promise.all(times(6, (at) => client.get(`${role}:${at}`)));
    await whileFrozen([frozen], async () => {
      const results = await Promise.all([
        client.set(`${role}:taken`, 'y', { ifAbsent: true }).catch(({ code }) => code),
        Promise.all(times(20, () => client.increment(`${role}:count`))),
        Promise.all(times(20, (at) => client.set(`${role}:last`, `${at}`))),
        Promise.all(times(6, (at) => client.get(`${role}:${at}`))),
      ]);
      assert.deepEqual(results.slice(0, 2), ['precondition-failed', times(20, (at) => at + 1)]);
    });
    assert.deepEqual([await client.getJson(`${role}:count`), await client.getJson(`${role}:last`)], [20, 19]);
    const countReads = async (): Promise<string | undefined> =>
      /_count{.*grpc.*"get".*} (\d+)/.exec((await http(frozen.rpcPort, 'GET', '/-/metrics')).text)?.[1];
    const readsBefore = await countReads();
    await eventually('the node gets reads again', async () => {
      await Promise.all(times(3, (at) => client.get(`${role}:${at}`)));
      return (await countReads()) !== readsBefore;
    });
  });

test('the Sentinel port of a leader that has lost its followers does not name itself', async () => {
  const leader = await cluster.leader();
  const wire = new RespWire(sentinelPorts.get(leader.name)!);
  assert.match(await wire.send('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'cache'), /127\.0\.0\.1/);
  await whileFrozen(await cluster.followers(), async () => {
    assert.equal(await wire.send('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'cache'), '(closed)');
    // node-redis asks with this command instead.
    const other = new RespWire(sentinelPorts.get(leader.name)!);
    assert.equal(await other.send('SENTINEL', 'MASTER', 'cache'), '(closed)');
    other.close();
  });
  wire.close();
});
