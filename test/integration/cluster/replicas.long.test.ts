import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { SeededRandom } from '#base';
import { eventually, onlyInFullRun, turn } from '#testing';
import { Cluster, http, type Node } from '../support/harness.ts';

/** The minimum for a node, so that most entries are evicted again. */
const maxBytes = 1_048_576;
const keys = 1000;

let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start(3, ['--max-bytes', String(maxBytes), '--trailing-entries', '50']);
});

after(() => cluster.destroy());

/** Starts clients that write, read and delete random keys on random nodes. Returns a function that stops them. */
function startLoad(nodes: readonly Node[], seed: number): () => Promise<void> {
  let isStopped = false;
  const client = async (random: SeededRandom): Promise<void> => {
    while (!isStopped) {
      const node = nodes[random.below(nodes.length)]!;
      const path = `/key-${Math.floor(random.next() ** 2 * keys)}`;
      const kind = random.below(10);
      const ttl = random.below(2) === 0 ? `?ttl=${1 + random.below(1000)}ms` : '';
      try {
        if (kind < 6) await http(node.rpcPort, 'POST', path + ttl, { body: Buffer.alloc(random.below(20_000), kind) });
        else if (kind < 9) await http(node.rpcPort, 'GET', `${path}?consistency=local`);
        else await http(node.rpcPort, 'DELETE', path);
      } catch {
        // The node was killed.
        await turn(1);
      }
    }
  };
  const clients = Array.from({ length: 8 }, (_, i) => client(new SeededRandom(seed * 100 + i)));
  return async () => {
    isStopped = true;
    await Promise.all(clients);
  };
}

/** Returns the value of a metric without labels. */
async function metric(node: Node, name: string): Promise<number> {
  const { text } = await http(node.rpcPort, 'GET', '/-/metrics');
  const line = new RegExp(`^${name} (\\d+)$`, 'm').exec(text);
  assert.ok(line !== null, `${node.name} has the metric ${name}`);
  return Number(line[1]);
}

/** Waits until each node has evicted `count` more entries, and has expired as many. */
async function worked(nodes: readonly Node[], count: number): Promise<void> {
  for (const node of nodes)
    for (const name of ['store_evictions_total', 'store_expirations_total']) {
      const least = (await metric(node, name)) + count;
      await eventually(`${name} of ${node.name} is ${least}`, async () => (await metric(node, name)) >= least);
    }
}

test('three nodes under random load with expiry and eviction have equal states', { skip: onlyInFullRun }, async () => {
  const stop = startLoad(cluster.nodes, 1);
  await worked(cluster.nodes, 40);
  await stop();
  await cluster.converged();
  for (const node of cluster.nodes) assert.ok((await metric(node, 'store_live_bytes')) <= maxBytes);
});

test('a node that lost its data gets a snapshot under load, and then evicts the same entries as the others', async () => {
  const [victim] = (await cluster.followers()) as [Node];
  const others = cluster.nodes.filter((node) => node !== victim);
  let stop = startLoad(others, 2);
  await victim.kill();
  await worked(others, 40);
  const { appliedIndex } = await others[0]!.status();
  victim.start('--join', others[0]!.serfAddress);
  await cluster.formed(3);
  // Every new member installs a snapshot. Only its index shows that the evictions came with it, and not from the log.
  await eventually('a snapshot with the writes of the load was installed', () =>
    [...victim.output.matchAll(/"index":(\d+).*a snapshot was installed/g)].some(
      ([, index]) => Number(index) >= appliedIndex,
    ),
  );
  await stop();
  await cluster.converged();
  // Which entries are evicted depends on further parts of the snapshot: the order of entries, the recently read keys,
  // and the expiry times.
  stop = startLoad(cluster.nodes, 3);
  await worked(cluster.nodes, 40);
  await stop();
  await cluster.converged();
});
