import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { eventually, temporaryDirectory } from '#testing';
import { Cluster, clientBin, Node, run } from '../support/harness.ts';
import { noRedis, RedisEngine } from '../support/redis-engine.ts';
import { buildReleased, whyNotReleased } from '../support/released.ts';
import { RespWire } from '../support/resp-wire.ts';

const directory = temporaryDirectory('dcache-upgrade-streams-');

/** Returns commands on the group `g` of a stream. The group's pending entries grow to a few hundred in six calls. */
function groupCommands(random: SeededRandom, key: string): string[][] {
  const name = (): string => ['a', 'ab', 'x'.repeat(40)][random.below(3)]!;
  const id = (): number => 1 + random.below(400);
  const lines = [
    () => `XREADGROUP GROUP g ${name()} COUNT 20 STREAMS ${key} >`,
    () => `XREADGROUP GROUP g ${name()} COUNT 3 STREAMS ${key} ${id()}`,
    () => `XCLAIM ${key} g ${name()} 0 ${id()} ${id()} JUSTID`,
    () => `XAUTOCLAIM ${key} g ${name()} 0 ${id()} COUNT 5 JUSTID`,
    () => `XACK ${key} g ${id()} ${id()} ${id()}`,
    () => `XDEL ${key} ${id()}`,
    () => `XPENDING ${key} g`,
  ];
  return [...lines, ...lines, ...lines, ...lines].map((line) => line().split(' '));
}

test('consumer groups reply as in Redis while the released version and this one take turns as the leader', {
  skip: noRedis || whyNotReleased(),
}, async (t) => {
  const cluster = new Cluster([]);
  t.after(() => cluster.destroy());
  const redis = await RedisEngine.start(1);
  t.after(() => redis.stop());
  const { server } = await buildReleased(directory);
  const { nodes } = cluster;
  for (const name of ['node1', 'node2', 'node3']) {
    const node = await Node.create(name, ['--resp', '--grpc', '--request-timeout', '1m']);
    if (name !== 'node2') node.bin = server;
    nodes.push(node.start(nodes[0] ? `--join=${nodes[0].serfAddress}` : '--bootstrap'));
  }
  await cluster.formed(3);
  const reference = new RespWire(redis.nodes[0]!.port);
  const wires = nodes.map(({ rpcPort }) => new RespWire(rpcPort));
  t.after(() => [reference, ...wires].map((wire) => wire.close()));
  const random = new SeededRandom(1);
  const compare = async (commands: string[][]): Promise<void> =>
    assert.deepEqual(await wires[random.below(3)]!.pipeline(commands), await reference.pipeline(commands));

  const keys: string[] = [];
  for (let round = 0; round < 8; round++) {
    const leader = nodes[round % 2]!;
    await eventually(`${leader.name} leads`, async () => {
      await run(process.execPath, [
        clientBin,
        '--addr',
        `127.0.0.1:${leader.rpcPort}`,
        'transfer-leadership',
        leader.name,
      ]);
      return (await cluster.leader()) === leader;
    });
    // Each version creates a group, and the other one continues it.
    if (round < 2) {
      const key = `stream${round}`;
      keys.push(key);
      const entries = Array.from({ length: 700 }, (_, at) => ['XADD', key, String(at + 1), 'f', 'v']);
      await compare([...entries, ['XGROUP', 'CREATE', key, 'g', '0']]);
    }
    for (const key of keys) await compare(groupCommands(random, key));
  }
  for (const key of keys) {
    const [summary] = await reference.pipeline([['XPENDING', key, 'g']]);
    assert.ok(Number(/:(\d+)/.exec(summary!)![1]) > 256, 'the group has many pending entries');
    await compare([
      ['XGROUP', 'DELCONSUMER', key, 'g', 'a'],
      ['XPENDING', key, 'g'],
    ]);
  }
  await cluster.converged();
});
