import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, clientBin, Node, ofCluster, run } from '../support/harness.ts';

let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start(2);
});

after(() => cluster.destroy());

/** Runs `dcache-client`. Returns its exit code, standard output and standard error. */
async function cli(args: readonly string[], input?: string | Buffer): Promise<[number | null, string, string]> {
  const all = [clientBin, '--addr', `localhost:${cluster.nodes[0]!.rpcPort}`, ...args];
  const { code, stdout, stderr } = await run(process.execPath, all, input === undefined ? {} : { input });
  return [code, stdout, stderr];
}

test('the exit codes of set, get and delete report the result', async () => {
  assert.deepEqual(await cli(['set', 'k', 'value', '--ttl', '10m']), [0, '', '']);
  assert.deepEqual(await cli(['get', 'k']), [0, 'value', '']);
  const [code, stdout] = await cli(['get', 'k', '--json', '--consistency', 'lease']);
  assert.equal(code, 0);
  const { value, revision, ttlMs } = JSON.parse(stdout);
  assert.equal(Buffer.from(value, 'base64').toString(), 'value');
  assert.ok(ttlMs > 0 && ttlMs <= 600_000);
  assert.deepEqual(await cli(['set', 'k', 'x', '--if-absent']), [
    4,
    '',
    `dcache-client: nothing was written: the key's revision is ${revision} [precondition-failed]\n`,
  ]);
  assert.equal((await cli(['set', 'k', '--if-revision', String(revision), '--json'], 'from a pipe'))[0], 0);
  assert.equal((await cli(['get', 'k']))[1], 'from a pipe');
  assert.deepEqual(await cli(['delete', 'k']), [0, '', '']);
  const none = 'dcache-client: key "k" does not exist [not-found]\n';
  assert.deepEqual(await cli(['delete', 'k']), [3, '', none]);
  assert.deepEqual(await cli(['get', 'k']), [3, '', none]);
  assert.deepEqual(await cli(['get', 'k', '--json']), [3, '{"key":"k","found":false}\n', '']);
});

test('empty standard input does not overwrite a value, unless this is requested explicitly', async () => {
  await cli(['set', 'full', 'value']);
  const [code, stdout, stderr] = await cli(['set', 'full'], '');
  assert.deepEqual([code, stdout], [2, '']);
  assert.match(stderr, /^dcache-client: no value was specified .*\n$/);
  assert.equal((await cli(['get', 'full']))[1], 'value');
  // These commands request an empty value explicitly. `--key` is the old syntax, where an empty file is an empty value.
  for (const args of [
    ['set', 'full', ''],
    ['set', 'full', '--file', '-'],
    ['--key', 'full'],
  ]) {
    await cli(['set', 'full', 'value']);
    assert.deepEqual(await cli(args, ''), [0, '', ''], args.join(' '));
    assert.deepEqual(await cli(['get', 'full']), [0, '', ''], args.join(' '));
  }
});

test('servers and status show the members and the state of each node', ofCluster, async () => {
  const [, servers] = await cli(['servers', '--json']);
  assert.deepEqual(
    JSON.parse(servers).map((server: { id: string }) => server.id),
    ['node1', 'node2'],
  );
  const [, table] = await cli(['status']);
  assert.match(table, /^id +address +role +ready/);
  assert.match(table, /^(.+\n){3}fault tolerance: none; .+\nmemory: .+ of .+\n$/);
  const [, views] = await cli(['status', '--json']);
  assert.deepEqual(
    JSON.parse(views)
      .map((view: { role: string }) => view.role)
      .toSorted(),
    ['follower', 'leader'],
  );
});

test('leadership can be transferred to a node by name', ofCluster, async () => {
  const [next] = (await cluster.followers()) as [Node];
  assert.deepEqual(await cli(['transfer-leadership', next.name]), [0, `${next.name} is now the leader\n`, '']);
  const [code, , stderr] = await cli(['transfer-leadership', 'nobody']);
  assert.equal(code, 3);
  assert.match(stderr, /nobody is not a voter in this cluster \[not-found\]\n$/);
});

test('bench measures reads and writes', async () => {
  const [code, stdout] = await cli(['bench', '--duration', '300ms', '--keys', '20', '--clients', '4', '--json']);
  assert.equal(code, 0);
  const { reads, writes, misses, errors, keys, ttlMs } = JSON.parse(stdout);
  assert.ok(reads.operations > 0 && writes.operations > 0, stdout);
  assert.ok(reads.p50Us > 0 && reads.p50Us <= reads.p99Us && reads.p99Us <= reads.maxUs, stdout);
  assert.equal(misses, 0);
  assert.deepEqual(errors, {});
  assert.equal(keys, 20);
  const [, left] = await cli(['get', 'dcache-bench-0', '--json']);
  assert.ok(ttlMs <= 601_000 && JSON.parse(left).ttlMs <= ttlMs, `${left}: it ends by itself`);
});

test('the exit code is 2 for a wrong command line, 5 for an unreachable server, and 0 for help', async () => {
  assert.equal((await cli(['nonsense']))[0], 2);
  assert.equal((await cli(['--addr', 'nonsense', 'servers']))[0], 2);
  const [code, , stderr] = await cli(['--addr', '127.0.0.1:1', '--timeout', '3s', 'servers']);
  assert.equal(code, 5);
  assert.match(stderr, /^dcache-client: .*127\.0\.0\.1:1.*ECONNREFUSED/);
  const [helpCode, help] = await cli(['--help']);
  assert.equal(helpCode, 0);
  for (const name of ['get', 'set', 'delete', 'servers', 'status', 'transfer-leadership', 'leave', 'snapshot-save'])
    assert.match(help, new RegExp(`^  ${name} `, 'm'));
  assert.match(help, /Exit codes:/);
});

test(
  'status succeeds while there is a leader and a majority, and names the nodes that do not respond',
  ofCluster,
  async () => {
    const three = await Cluster.start(3);
    try {
      const addresses = three.nodes.map((node) => `localhost:${node.rpcPort}`).join(',');
      const status = () => run(process.execPath, [clientBin, '--addr', addresses, '--timeout', '4s', 'status']);
      assert.equal((await status()).code, 0);
      await three.nodes[2]!.kill();
      await eventually('two of three are enough', async () => {
        const { code, stdout } = await status();
        return code === 0 && /^node3 .*no response/m.test(stdout);
      });
      await three.nodes[1]!.kill();
      const { code, stderr } = await status();
      assert.equal(code, 5);
      assert.match(stderr, /^dcache-client: only 1 of 3 voters responded/);
    } finally {
      await three.destroy();
    }
  },
);

test('when the reader of its output closes the pipe, the client ends without an error message', async () => {
  await cli(['set', 'big'], Buffer.alloc(900_000, 'x'));
  const line = `"${process.execPath}" "${clientBin}" --addr localhost:${cluster.nodes[0]!.rpcPort} get big | head -c 1`;
  assert.deepEqual(await run('sh', ['-c', line]), { code: 0, stdout: 'x', stderr: '' });
});

test('a durable member that was removed can join again', { skip: onlyInFullRun || ofCluster.skip }, async () => {
  const folder = temporaryDirectory('dcache-test-');
  const durable = await Node.create('node3', ['--in-memory=false', '--data-dir', folder]);
  try {
    cluster.nodes.push(durable);
    durable.start('--join', cluster.nodes[0]!.serfAddress);
    await cluster.formed(3);
    assert.deepEqual(await cli(['leave', 'node3']), [0, 'node3 left\n', '']);
    assert.equal(await durable.exited(), 0);
    await cluster.formed(2);
    durable.start('--join', cluster.nodes[0]!.serfAddress);
    await cluster.formed(3);
    assert.equal((await cli(['leave', 'node3']))[0], 0);
    await durable.exited();
  } finally {
    await durable.kill();
  }
});

test('a member can be removed by name', ofCluster, async () => {
  const [, second] = cluster.nodes as [Node, Node];
  assert.deepEqual(await cli(['leave', second.name]), [0, `${second.name} left\n`, '']);
  assert.equal(await second.exited(), 0);
  await eventually('one is left', async () => JSON.parse((await cli(['servers', '--json']))[1]).length === 1);
  const [code, , stderr] = await cli(['leave', 'node1']);
  assert.equal(code, 4);
  assert.match(stderr, /last voter/);
});

test('a durable voter refuses to leave while another one is down, and keeps running', {
  skip: onlyInFullRun || ofCluster.skip,
}, async (t) => {
  const folder = temporaryDirectory('dcache-test-');
  const durable = await Cluster.start(3, (name) => ['--in-memory=false', '--data-dir', join(folder, name)]);
  t.after(() => durable.destroy());
  const [needed, down] = (await durable.followers()) as [Node, Node];
  await down.kill();
  const leave = [clientBin, '--addr', `localhost:${needed.rpcPort}`, 'leave', needed.name];
  const { code, stderr } = await run(process.execPath, leave);
  assert.match(stderr, /cannot leave, because a majority of the other voters did not respond/);
  assert.equal(code, 4);
  await eventually('it still takes writes', async () => (await needed.set('kept', '1')).status < 300);
});
