import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Client } from '#client';
import { temporaryDirectory } from '#testing';
import { Cluster, clientBin, type Node, run } from '../support/harness.ts';

let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start(3);
});

after(() => cluster.destroy());

test('dcache-client --get-servers prints every server on a line of its own, from any node', async () => {
  const leader = await cluster.leader();
  for (const node of cluster.nodes) {
    for (const flag of ['--addr', '-addr']) {
      const { code, stdout, stderr } = await run(process.execPath, [
        ...[clientBin, flag, `localhost:${node.rpcPort}`, '--get-servers'],
      ]);
      assert.equal(code, 0, stderr);
      const expected = cluster.nodes.map((one) => {
        const isLeader = one === leader ? '  is_leader:true' : '';
        return `id:"${one.name}"  rpc_addr:"127.0.0.1:${one.rpcPort}"${isLeader}  vote_status:"Voter"`;
      });
      assert.deepEqual(stdout.split('\n'), [...expected, '']);
    }
  }
});

test('dcache-client --key K < file writes the file to the key K, through any node', async () => {
  const folder = temporaryDirectory('dcache-test-');
  const bytes = Buffer.from(Array.from({ length: 100_000 }, (_, i) => (i * 7) % 256));
  await writeFile(join(folder, 'file'), bytes);
  for (const node of cluster.nodes) {
    const command = `"${process.execPath}" "${clientBin}" --addr localhost:${node.rpcPort} --key K-${node.name} < file`;
    const { code, stderr } = await run('sh', ['-c', command], { cwd: folder });
    assert.equal(code, 0, stderr);
    for (const reader of cluster.nodes) {
      const read = await reader.get(`K-${node.name}`);
      assert.ok(read.body.equals(bytes), `written on ${node.name}, read on ${reader.name}`);
    }
  }
});

test('the curl commands of the original README work', async () => {
  const [first, second] = cluster.nodes as [Node, Node];
  const port = first.rpcPort;
  const post = await run('curl', ['-sS', '-X', 'POST', '-d', 'this is the value', `http://localhost:${port}/hello`]);
  assert.deepEqual(post, { code: 0, stdout: '', stderr: '' });
  const get = await run('curl', ['-sS', `http://localhost:${second.rpcPort}/hello`]);
  assert.deepEqual(get, { code: 0, stdout: 'this is the value', stderr: '' });
});

test('gRPC Set, Get and GetServers work on every node, and a missing key gets NOT_FOUND', async () => {
  for (const node of cluster.nodes) {
    await using client = new Client({ address: `127.0.0.1:${node.rpcPort}` });
    await client.set(`grpc-${node.name}`, `value of ${node.name}`);
    for (const other of cluster.nodes) {
      await using reader = new Client({ address: `127.0.0.1:${other.rpcPort}` });
      assert.equal(Buffer.from((await reader.get(`grpc-${node.name}`))!).toString(), `value of ${node.name}`);
    }
    assert.equal(await client.get('never written'), undefined);
    assert.equal((await client.servers()).length, 3);
    await assert.rejects(client.set('', 'x'), { code: 'bad-argument', message: /the key is empty/ });
    await assert.rejects(client.set('large', Buffer.alloc(33_554_433)), { message: /at most 33554432 are allowed/ });
  }
});
