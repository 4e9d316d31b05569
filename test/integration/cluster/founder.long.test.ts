/**
 * An in-memory founder is killed and started again. It must join its old cluster instead of founding a new, empty one.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually, onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, http, Node } from '../support/harness.ts';

/** Starts three voters and writes a value. The other nodes have no `--join` address of the founder. */
async function formed(): Promise<{ founder: Node; others: [Node, Node] }> {
  const others: [Node, Node] = [await Node.create('n1'), await Node.create('n2')];
  const founder = await Node.create('n0');
  others[0].start();
  others[1].start('--join', others[0].serfAddress);
  founder.start('--bootstrap', '--join', others[0].serfAddress);
  await eventually('three voters', async () => {
    const { servers } = await others[0].status();
    return servers.filter(({ voteStatus }) => voteStatus === 'Voter').length === 3;
  });
  await eventually(
    'a write',
    async () => (await http(others[0].rpcPort, 'PUT', '/k', { body: 'kept' })).status === 200,
  );
  return { founder, others };
}

test('a founder that restarts without --join joins its old cluster again, although no member is configured with its address', async () => {
  const { founder, others } = await formed();
  try {
    const { cluster } = await others[0].status();
    await founder.kill();
    founder.start('--bootstrap');
    const read = await eventually('it is ready', async () => {
      const { isReady } = await founder.status();
      return isReady && (await http(founder.rpcPort, 'GET', '/k'));
    });
    assert.equal(read.text, 'kept');
    assert.equal((await founder.status()).cluster, cluster);
  } finally {
    await Promise.all([founder, ...others].map((node) => node.kill()));
  }
});

test('with --first-start-file, the first start does not look for a cluster, and a restart with the same flags finds its own', async () => {
  const folder = temporaryDirectory('dcache-first-');
  const file = join(folder, 'first');
  const founder = await Node.create('n0', ['--bootstrap', '--first-start-file', file, '--log-level', 'debug']);
  const cluster = new Cluster([founder, await Node.create('n1'), await Node.create('n2')]);
  try {
    await writeFile(file, '');
    founder.start();
    for (const node of cluster.nodes.slice(1)) node.start('--join', founder.serfAddress);
    await cluster.formed(3);
    assert.match(founder.output, /skipping the search for an existing cluster: --first-start-file/);
    assert.equal(existsSync(file), false);
    await founder.set('k', 'kept');
    await founder.kill();
    founder.start();
    await eventually('it is ready', async () => (await founder.status()).isReady);
    assert.equal((await founder.get('k')).text, 'kept');
  } finally {
    await cluster.destroy();
  }
});

test('a node with --standalone does not look for a cluster, and adds no node that joins it', async () => {
  const alone = await Node.create('n0', ['--standalone', '--log-level', 'debug']);
  const other = await Node.create('n1', ['--join', alone.serfAddress]);
  try {
    alone.start();
    other.start();
    await eventually('the refusal', () => /cannot add n1: this node runs with --standalone/.test(alone.output));
    assert.match(alone.output, /skipping the search for an existing cluster: --standalone is set/);
    assert.equal((await alone.set('k', 'v')).status, 200);
    assert.equal((await alone.status()).servers.length, 1);
  } finally {
    await Promise.all([alone.kill(), other.kill()]);
  }
});

test('nodes that join one with --standalone do not stop it after a restart, and join when it has --bootstrap', {
  skip: onlyInFullRun,
}, async () => {
  const alone = await Node.create('n0');
  const join = ['--join', alone.serfAddress];
  const others = [await Node.create('n1', join), await Node.create('n2', join)];
  const refusesBoth = (): Promise<unknown> =>
    eventually('both are refused', () => {
      assert.ok(alone.isRunning, alone.output);
      return others.every(({ name }) => alone.output.includes(`cannot add ${name}`));
    });
  const restart = async (flag: string): Promise<void> => {
    await alone.kill();
    alone.start(flag);
  };
  try {
    alone.start('--standalone');
    for (const other of others) other.start();
    await refusesBoth();
    await restart('--standalone');
    await refusesBoth();
    assert.equal((await alone.set('k', 'v')).status, 200);
    for (const other of others)
      await eventually('it says what to do', () => /n0 runs with --standalone.*with --bootstrap/.test(other.output));

    await restart('--bootstrap');
    await eventually('three members', async () => (await alone.status()).servers.length === 3);
  } finally {
    await Promise.all([alone, ...others].map((node) => node.kill()));
  }
});
