/** Behind a load balancer, the calls of one scan reach different nodes. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { onlyInFullRun, temporaryDirectory } from '#testing';
import { Connection } from '../../fuzz/connection.ts';
import { Cluster, http, type Node, ofCluster } from '../support/harness.ts';

const names = Array.from({ length: 3_000 }, (_, at) => `key:${at}`);

async function call(node: Node, ...words: string[]): ReturnType<Connection['send']> {
  const connection = new Connection(node.rpcPort);
  return connection.send(words).finally(() => connection.close());
}

test('a scan returns every key once, although its calls reach all nodes in turn and one restarts', {
  skip: onlyInFullRun || ofCluster.skip,
}, async (t) => {
  const folder = temporaryDirectory('dcache-scan-');
  const cluster = await Cluster.start(3, (name) => ['--resp', '--in-memory=false', '--data-dir', join(folder, name)]);
  t.after(() => cluster.destroy());
  const { nodes } = cluster;
  const pairs = names.flatMap((name) => [name, '1']);
  await call(nodes[0]!, 'MSET', ...pairs);
  const scan = async (
    page: (node: Node, cursor: string) => Promise<[string, string[]]>,
    restartAt = -1,
  ): Promise<void> => {
    const found: string[] = [];
    for (let [cursor, calls] = ['', 0]; calls === 0 || cursor !== ''; calls++) {
      if (calls === restartAt) {
        await nodes[2]!.kill();
        nodes[2]!.start('--join', nodes[0]!.serfAddress);
        await cluster.formed(3);
      }
      const [next, keys] = await page(nodes[calls % 3]!, cursor);
      cursor = next;
      found.push(...keys);
    }
    assert.deepEqual(found.sort(), names.toSorted());
  };
  const pageOf =
    (...command: string[]) =>
    async (node: Node, cursor: string): Promise<[string, string[]]> => {
      const [next, keys] = (await call(node, ...command, cursor || '0', 'COUNT', '100')).items!;
      assert.ok(Number.isSafeInteger(Number(next!.text)));
      return [
        next!.text === '0' ? '' : next!.text!,
        keys!.items!.map(({ text }) => text!).filter((text) => text !== '1'),
      ];
    };
  await scan(pageOf('SCAN'), 4);
  await scan(async (node, cursor) => {
    const page = JSON.parse((await http(node.rpcPort, 'GET', `/-/keys?prefix=key&cursor=${cursor}`)).text);
    return [page.cursor ?? '', page.keys.map(({ key }: { key: string }) => decodeURIComponent(key))];
  });
  await call(nodes[0]!, 'HSET', 'hash', ...pairs);
  await call(nodes[0]!, 'SADD', 'set', ...names);
  await call(nodes[0]!, 'ZADD', 'sorted', ...pairs.toReversed());
  await scan(pageOf('HSCAN', 'hash'));
  await scan(pageOf('SSCAN', 'set'));
  await scan(pageOf('ZSCAN', 'sorted'));
});
