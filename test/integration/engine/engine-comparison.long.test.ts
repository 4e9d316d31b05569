/**
 * Sends the same random operations to a normal node, a node with a single engine and a node with a sharded engine, and
 * compares the results. Only the differences in the table of guarantees in docs/engine.md may be left out.
 */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { SeededRandom } from '#base';
import { Client } from '#client';
import { eventually } from '#testing';
import { type Operation, OperationGenerator, stateOf, type Target } from '../support/engine-operations.ts';
import { Node } from '../support/harness.ts';
import { engineSeeds, generatedTestServer, noRedis, RedisEngine } from '../support/redis-engine.ts';
import { RespWire } from '../support/resp-wire.ts';

const operationsPerSeed = 50;

describe('a node with an engine replies as a normal node does', { skip: noRedis }, () => {
  const engines: RedisEngine[] = [];
  const nodes: Node[] = [];
  const targets: Target[] = [];

  before(async () => {
    for (const primaries of [1, 1, 3]) engines.push(await RedisEngine.start(primaries, [], generatedTestServer));
    const [single, replica, sharded] = engines as [RedisEngine, RedisEngine, RedisEngine];
    const { wire } = replica.nodes[0]!;
    await wire.send('REPLICAOF', '127.0.0.1', `${single.nodes[0]!.port}`);
    await eventually('the replica is connected', async () => /link_status:up/.test(await wire.send('INFO')));
    const flagsByName = {
      normal: ['--bootstrap'],
      // With replicas, writes use a separate connection to the engine, which reads could overtake.
      single: ['--engine', single.url, '--engine-replicas', '1'],
      sharded: ['--engine', sharded.url],
    };
    for (const [name, flags] of Object.entries(flagsByName))
      nodes.push((await Node.create(name, ['--resp', '--grpc', ...flags])).start());
    for (const node of nodes) {
      await eventually('the node is ready', async () => (await node.status()).isReady);
      const port = node.rpcPort;
      targets.push({ port, client: new Client({ address: `127.0.0.1:${port}` }), wire: new RespWire(port) });
    }
  });

  after(async () => {
    for (const { client, wire } of targets) {
      wire.close();
      await client.close();
    }
    await Promise.all(nodes.map((node) => node.kill()));
    for (const engine of engines) engine.stop();
  });

  async function compare({ description, run }: Operation): Promise<void> {
    const [expected, ...results] = await Promise.all(targets.map(run));
    for (const [at, result] of results.entries()) {
      const context = `${nodes[at + 1]!.name}: ${description}`;
      assert.deepEqual({ context, result }, { context, result: expected });
    }
  }

  for (const seed of engineSeeds(200, 8))
    test(`with seed ${seed}`, async () => {
      await compare({ description: 'FLUSHALL', run: ({ wire }) => wire.send('FLUSHALL') });
      const generator = new OperationGenerator(new SeededRandom(seed), `${seed}`);
      for (let step = 0; step < operationsPerSeed; step++) await compare(generator.next());
      await compare({ description: 'the final state', run: stateOf });
    });
});
