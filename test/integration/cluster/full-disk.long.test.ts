import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { appendFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { eventually, onlyInFullRun } from '#testing';
import { type Answer, Cluster, clientBin, http, type Node, run } from '../support/harness.ts';

const mebibyte = 1_048_576;
/** There are always at least two log files of 16 MiB. A third one does not fit on this disk. */
const smallBytes = 40 * mebibyte;
const largeBytes = 4_096 * mebibyte;

/** Returns a folder where disks can be mounted; undefined if this system does not allow it. */
function mountable(): string | undefined {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  try {
    mountDisk(folder, mebibyte);
    execFileSync('umount', [folder], { stdio: 'ignore' });
    return folder;
  } catch {
    rmdirSync(folder);
    return undefined;
  }
}

function mountDisk(path: string, bytes: number, ...more: string[]): void {
  execFileSync('mount', ['-t', 'tmpfs', '-o', [`size=${bytes}`, ...more].join(), 'tmpfs', path], { stdio: 'ignore' });
}

const folder = mountable();
const skip = folder === undefined ? 'a disk of a given size takes the right to mount one' : false;

describe('full disks', { skip }, () => {
  const diskOf = (name: string): string => join(folder!, name);
  const disks: string[] = [];
  let cluster: Cluster;

  before(async () => {
    cluster = await Cluster.start(3, (name) => {
      const path = diskOf(name);
      mkdirSync(path);
      mountDisk(path, largeBytes);
      disks.push(path);
      return ['--resp', '--grpc', '--eviction', 'none', '--in-memory=false', '--data-dir', join(path, 'data')];
    });
    // The founder is the first leader. Its disk shrinks after the start, at which it would choose smaller files.
    mountDisk(disks[0]!, smallBytes, 'remount');
  });

  after(async () => {
    await cluster?.destroy();
    for (const path of disks) execFileSync('umount', [path]);
    rmSync(folder!, { recursive: true });
  });

  const value = 'x'.repeat(200_000);
  /**
   * The values are so large that a full disk has no room for a snapshot. With a snapshot, the node could truncate its
   * log and would have room again.
   */
  const keys = 100;
  let writes = 0;
  /** Writes through this node until `isEnough`. Returns all responses that are not 200. */
  async function writeAt(node: Node, isEnough: () => Promise<boolean> | boolean): Promise<Answer[]> {
    const refused: Answer[] = [];
    for (let i = 0; !(await isEnough()); i++) {
      assert.ok(i < 400, 'it was not enough after 80 MB');
      const answer = await node.set(`key${++writes % keys}`, `${value}${writes}`);
      if (answer.status !== 200) refused.push(answer);
    }
    return refused;
  }

  async function isFull(node: Node): Promise<boolean> {
    const { isDiskFull } = await node.status();
    const metrics = await http(node.rpcPort, 'GET', '/-/metrics');
    return isDiskFull && /^raft_disk_full 1$/m.test(metrics.text);
  }

  /** A snapshot that does not fit also fills the disk, but only until it fails and its temporary file is removed. */
  async function staysFull(node: Node): Promise<boolean> {
    const disk = diskOf(node.name);
    const { bsize, blocks } = statfsSync(disk);
    const usedBytes = readdirSync(disk, { recursive: true, encoding: 'utf8' })
      .filter((file) => !file.endsWith('.tmp'))
      .reduce((sum, file) => sum + (lstatSync(join(disk, file), { throwIfNoEntry: false })?.size ?? 0), 0);
    return blocks * bsize - usedBytes < 16 * mebibyte && isFull(node);
  }

  /** Runs `dcache-client status` on this node. */
  const clientStatus = (node: Node, ...flags: string[]): ReturnType<typeof run> =>
    run(process.execPath, [clientBin, '--addr', `127.0.0.1:${node.rpcPort}`, ...flags, 'status']);

  const resize = (node: Node, bytes: number): void => mountDisk(diskOf(node.name), bytes, 'remount');

  test('a leader whose disk is full transfers its leadership, and clients see only a short delay', async () => {
    const [founder, other] = cluster.nodes as [Node, Node, Node];
    assert.equal((await cluster.leader()).name, founder.name);
    const refused = await writeAt(founder, async () => (await founder.status()).role !== 'leader');
    assert.equal(await isFull(founder), true);
    // Writes more than the full disk can hold, through the full node and another one.
    for (const node of [founder, other]) {
      const until = writes + 50;
      refused.push(...(await writeAt(node, () => writes >= until)));
    }
    assert.deepEqual(
      refused.map(({ status, text }) => `${status} ${text}`),
      [],
    );
    const leader = await cluster.leader();
    const address = `127.0.0.1:${leader.rpcPort}`;
    const back = await run(process.execPath, [clientBin, '--addr', address, 'transfer-leadership', founder.name]);
    assert.match(back.stderr, new RegExp(`no disk space is left for the log on ${founder.name}`));
    assert.equal((await cluster.leader()).name, leader.name);
  });

  test('an operator can see whose disk is full, on the full node and on the leader', {
    skip: onlyInFullRun,
  }, async () => {
    const [founder] = cluster.nodes as [Node, Node, Node];
    const leader = await cluster.leader();
    await eventually('the full node is not ready', async () => !(await founder.status()).isReady);
    assert.match((await founder.get('key1')).text, /cannot serve reads, because its disk is full/);
    for (const node of [founder, leader]) {
      const { code, stdout, stderr } = await clientStatus(node);
      assert.equal(code, 0, stderr);
      assert.deepEqual(stdout.match(/^the disk of .* is full/gm), [`the disk of ${founder.name} is full`], stdout);
      const views = JSON.parse((await clientStatus(node, '--json')).stdout) as { id: string; isDiskFull: boolean }[];
      assert.deepEqual(
        views.filter(({ isDiskFull }) => isDiskFull).map(({ id }) => id),
        [founder.name],
      );
      const { members } = JSON.parse((await http(node.rpcPort, 'GET', '/-/overview')).text) as {
        members: { id: string; problem?: string }[];
      };
      assert.deepEqual(
        members.map(({ id, problem }) => [id, problem]),
        cluster.nodes.map(({ name }) => [name, name === founder.name ? 'disk full' : undefined]),
      );
    }
  });

  test('if the disks of two of three nodes are full, every write is refused immediately with an error that names them', async () => {
    const [first, second, third] = cluster.nodes as [Node, Node, Node];
    // The node may still write a snapshot or a log file, and a disk cannot shrink below its content.
    await eventually('the second disk has shrunk', async () => {
      const files = readdirSync(diskOf(second.name), { recursive: true });
      if (files.some((file) => /snapshot-\d+\.tmp$/.test(String(file)))) return false;
      const { bsize, blocks, bfree } = statfsSync(diskOf(second.name));
      resize(second, (blocks - bfree) * bsize + mebibyte);
      return true;
    });
    // Writes that add data are refused before the disk is full. Deletions of long keys still fill the log.
    const absent = Array.from({ length: 8 }, (_, at) => String(at).repeat(60_000));
    // Large values could fill the disk before its node has measured the new size.
    await eventually('growth is refused', async () =>
      /no space for more data/.test((await third.set('probe', 'x')).text),
    );
    const client = new Redis(third.rpcPort, '127.0.0.1').on('error', () => {});
    await eventually('the log has filled the second disk', async () => {
      for (let i = 0; i < 400; i++) {
        if (await staysFull(second)) return true;
        await client.del(absent).catch(() => {});
      }
      return false;
    });
    client.disconnect();
    const answer = await eventually('a refusal that names both', async () => {
      const answered = await third.set('key1', value);
      return answered.text.includes(second.name) && answered.text.includes(first.name) && answered;
    });
    assert.equal(answer.status, 507, answer.text);
    assert.ok(!answer.text.includes(third.name), answer.text);
    const { leader } = await third.status();
    for (let i = 0; i < 20; i++)
      for (const node of cluster.nodes) assert.equal((await node.set('key1', value)).status, 507);
    assert.equal((await third.get('key2')).status, 200);
    assert.equal((await third.status()).leader, leader, 'nobody gave way for nothing');
    const said = await clientStatus(third, '--json');
    assert.equal(said.code, 1, said.stderr);
    const { error } = JSON.parse(said.stderr) as { error: { code: string; message: string } };
    assert.equal(error.code, 'disk-full');
    assert.match(error.message, /^1 of 3 voters have free disk space/);
  });

  test('when the disks have room again, writes work without a restart', async () => {
    for (const node of cluster.nodes) resize(node, largeBytes);
    await eventually('a write at every node', async () => {
      const answers = await Promise.all(cluster.nodes.map((node) => node.set('last', 'one')));
      return answers.every(({ status }) => status === 200);
    });
    await eventually('no disk is full', async () => {
      const views = await Promise.all(cluster.nodes.map((node) => node.status()));
      return views.every(({ isDiskFull }) => !isDiskFull);
    });
    await cluster.converged();
    // A node that has caught up tells the leader with its next health report.
    await eventually('the assessment has no problem', async () => {
      const overviews = await Promise.all(cluster.nodes.map(({ rpcPort }) => http(rpcPort, 'GET', '/-/overview')));
      return overviews.every(({ text }) => JSON.parse(text).members.every((one: { problem?: string }) => !one.problem));
    });
    const { code, stdout, stderr } = await clientStatus(cluster.nodes[0]!);
    assert.deepEqual([code, stderr], [0, '']);
    assert.doesNotMatch(stdout, /disk/);
  });
});

async function startOnSmallDisk(t: TestContext, more: readonly string[]) {
  const path = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  mountDisk(path, smallBytes);
  const flags = ['--resp', '--in-memory=false', '--data-dir', join(path, 'data'), ...more];
  const cluster = await Cluster.start(1, () => flags);
  const node = cluster.nodes[0]!;
  const client = new Redis(node.rpcPort, '127.0.0.1').on('error', () => {});
  t.after(async () => {
    client.disconnect();
    await cluster.destroy();
    execFileSync('umount', [path]);
    rmdirSync(path);
  });
  return { path, node, client };
}

test('a single node refuses growth while a snapshot fits, and deletes even on a full volume', { skip }, async (t) => {
  const { path, node, client } = await startOnSmallDisk(t, ['--max-bytes', '1gb']);
  const value = 'x'.repeat(50_000);
  await assert.rejects(async () => {
    for (let id = 0; id < 1_000; id++) await client.set(`blob:${id}`, value);
  }, /MISCONF the data volume/);
  await eventually('it warns', () => /writes are refused.*blob:\*.*expand the volume/.test(node.output));
  await eventually('the metrics show the outage', async () => {
    const { text } = await http(node.rpcPort, 'GET', '/-/metrics');
    return /^dcache_write_outage 1$/m.test(text) && /^raft_disk_full 1$/m.test(text);
  });
  assert.equal(await client.ping(), 'PONG');
  assert.equal(await client.del('blob:0'), 1);

  const other = join(path, 'other');
  await eventually('other files have filled the volume', async () => {
    await appendFile(other, Buffer.alloc(smallBytes)).catch(() => {});
    await client.del(value);
    return (await node.status()).isDiskFull;
  });
  truncateSync(other, statSync(other).size - mebibyte / 4);
  assert.equal(await client.flushall(), 'OK');
  await eventually('writes work again', async () => (await node.set('again', value)).status === 200);
});

test('the warning about the memory limit names the volume if that has lowered the default', {
  skip: onlyInFullRun || skip,
}, async (t) => {
  const { node, client } = await startOnSmallDisk(t, ['--eviction', 'none']);
  const maxBytes = Number(/maxmemory:(\d+)/.exec(await client.info('memory'))![1]);
  for (let id = 0; id < 42; id++) await client.setrange(`blob:${id}`, Math.floor(maxBytes / 50), 'x');
  await eventually('it warns', () => /the memory limit is.*expand the data volume/.test(node.output));
});

test('a cache whose limit exceeds its volume evicts, also after other files have grown', {
  skip: onlyInFullRun || skip,
}, async (t) => {
  const { path, node, client } = await startOnSmallDisk(t, ['--max-bytes', '1gb', '--eviction', 's3fifo']);
  await eventually('it warns', () => /instead of 1024 MiB, because the data volume/.test(node.output));
  const value = 'x'.repeat(smallBytes / 400);
  for (let id = 0; id < 600; id++) {
    if (id === 100) await appendFile(join(path, 'other'), Buffer.alloc(smallBytes / 8));
    await client.set(`page:${id}`, value);
  }
  assert.equal(await client.get('page:599'), value);
});

test('a follower restarts and catches up with more writes than its volume can hold', { skip }, async (t) => {
  const path = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  const cluster = await Cluster.start(3, (name) => {
    const isSmall = readdirSync(path).length === 2;
    mkdirSync(join(path, name));
    mountDisk(join(path, name), isSmall ? smallBytes : largeBytes);
    return ['--in-memory=false', '--data-dir', join(path, name, 'data')];
  });
  t.after(async () => {
    await cluster.destroy();
    for (const name of readdirSync(path)) execFileSync('umount', [join(path, name)]);
    rmSync(path, { recursive: true });
  });
  const [leader, , follower] = cluster.nodes as [Node, Node, Node];
  await follower.kill();
  const value = 'x'.repeat(500_000);
  for (let i = 0; i < 120; i++) assert.equal((await leader.set(`key${i % 4}`, value)).status, 200);
  await leader.set('last', 'yes');
  follower.start();
  await eventually('it has caught up', async () => (await follower.get('last')).text === 'yes');
});
