/*
 * Builds the releases that are named by their commits, and lets each write its file in `test/stored`:
 *
 *   node test/integration/support/write-stored-data.ts COMMIT...
 *
 * Each release gets all commands below, and stores what it knows. Add the data types of a new release here first.
 */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Cluster, http, Node, run } from './harness.ts';
import { buildReleased } from './released.ts';
import { packStored, repliesTo, storedBackupKey } from './stored-data.ts';

const many = (item: (at: number) => string): string => Array.from({ length: 600 }, (_, at) => item(at)).join(' ');
/** The year 2100, in seconds. */
const expiry = 4_102_444_800;

/** Each write has its read. `@` stands for a prefix of the keys. */
const cases: readonly (readonly [write: string, read: string])[] = [
  ['SET @string text', 'GET @string'],
  [`SET @expiring text EXAT ${expiry}`, 'EXPIRETIME @expiring'],
  ['INCRBY @counter 7', 'GET @counter'],
  ['SETBIT @bits 100 1', 'BITCOUNT @bits'],
  ['PFADD @estimate a b c', 'PFCOUNT @estimate'],
  ['HSET @hash a 1 b 2', 'HMGET @hash a b'],
  [`HEXPIREAT @hash ${expiry} FIELDS 1 a`, 'HEXPIRETIME @hash FIELDS 2 a b'],
  [`HSET @large-hash ${many((at) => `f${at} ${at}`)}`, `HMGET @large-hash ${many((at) => `f${at}`)}`],
  ['RPUSH @list a b', 'LRANGE @list 0 -1'],
  [`RPUSH @large-list ${many(String)}`, 'LRANGE @large-list 0 -1'],
  ['SADD @set a b', 'SMISMEMBER @set a b c'],
  [`SADD @large-set ${many(String)}`, `SMISMEMBER @large-set ${many(String)}`],
  ['ZADD @sorted 1.5 a 2 b', 'ZRANGE @sorted 0 -1 WITHSCORES'],
  [`ZADD @large-sorted ${many((at) => `${at} m${at}`)}`, 'ZRANGE @large-sorted 0 -1 WITHSCORES'],
  ['GEOADD @places 13.4 52.5 a', 'GEOHASH @places a'],
  ['XADD @stream 1-1 f v', 'XRANGE @stream - +'],
  ['XGROUP CREATE @stream group 0', 'XLEN @stream'],
  ['XREADGROUP GROUP group reader STREAMS @stream >', 'XPENDING @stream group'],
  ["EVAL return(redis.call('INCR',KEYS[1])) 1 @scripted", 'GET @scripted'],
  ["FUNCTION LOAD #!lua~name=@library\nredis.register_function('@answer',function()return(42)end)", 'FCALL @answer 0'],
  ['CONFIG SET notify-keyspace-events Ex', 'CONFIG GET notify-keyspace-events'],
  ['CONFIG SET maxmemory 90mb', 'CONFIG GET maxmemory'],
  ['SELECT 3', 'SELECT 3'],
  ['SET @other database', 'GET @other'],
  ['SELECT 0', 'SELECT 0'],
];

const wordsOf = (line: string, prefix: string): string[] =>
  line
    .replaceAll('@', prefix)
    .split(' ')
    .map((word) => word.replace('~', ' '));

/** A copy of the data directory uploads its state to an empty location. */
async function writeEncryptedBackup(server: string, directory: string, work: string): Promise<void> {
  cpSync(join(directory, 'data'), join(work, 'copy'), { recursive: true });
  const backup = ['--backup', pathToFileURL(join(directory, 'encrypted-backup')).href, '--backup-key', storedBackupKey];
  const node = await Node.create('node1', ['--in-memory=false', '--data-dir', join(work, 'copy'), ...backup]);
  node.bin = server;
  try {
    await new Cluster([node.start()]).formed(1);
    await node.set('filler', 'in a record');
    assert.equal(await node.stop(), 0, node.output);
  } finally {
    await node.kill();
  }
}

async function write(commit: string, work: string): Promise<void> {
  const { server, client, moduleUrl } = await buildReleased(work, commit);
  const directory = join(work, 'stored');
  mkdirSync(directory);
  const help = (await run(process.execPath, [server, '--help'])).stdout;
  const hasRedis = help.includes('--resp');
  const flags = [
    '--in-memory=false',
    '--bootstrap',
    '--data-dir',
    join(directory, 'data'),
    ...(hasRedis ? ['--resp', '--grpc'] : []),
  ];
  if (help.includes('--backup')) flags.push('--backup', pathToFileURL(join(directory, 'backup')).href);
  const node = await Node.create('node1', flags);
  node.bin = server;
  const values: Record<string, string> = {};
  const reads: string[][] = [];
  const fill = async (prefix: string): Promise<void> => {
    for (let at = 0; at < 50; at++) {
      values[prefix + at] = `value ${at}`;
      assert.equal((await node.set(`${prefix}${at}${at % 2 ? '?ttl=600000h' : ''}`, `value ${at}`)).status, 200);
    }
    const replies = hasRedis
      ? await repliesTo(
          node.rpcPort,
          cases.map(([line]) => wordsOf(line, prefix)),
        )
      : [];
    for (const [at, [, reply]] of replies.entries())
      if (!reply.startsWith('-')) reads.push(wordsOf(cases[at]![1], prefix));
  };
  try {
    await new Cluster([node.start()]).formed(1);
    await fill('snapshot_');
    const metrics = async (): Promise<string> => (await http(node.rpcPort, 'GET', '/-/metrics')).text;
    while (!/^raft_snapshots_written_total [1-9]/m.test(await metrics()))
      await node.set('filler', 'x'.repeat(1_000_000));
    await node.set('filler', '');
    await fill('log_');
    // The expected replies come after a restart, because early releases did not store their settings.
    assert.equal(await node.stop(), 0, node.output);
    await new Cluster([node.start()]).formed(1);
    const replies = hasRedis ? await repliesTo(node.rpcPort, reads) : [];
    const saved = await run(process.execPath, [
      client,
      '--addr',
      `127.0.0.1:${node.rpcPort}`,
      'snapshot-save',
      join(directory, 'saved.dcache'),
    ]);
    assert.equal(saved.code, 0, saved.stderr);
    assert.equal(await node.stop(), 0, node.output);
    if (help.includes('--backup-key')) await writeEncryptedBackup(server, directory, work);
    const { createCache } = await import(moduleUrl('bcache', 'index'));
    const cache = await createCache();
    cache.set('row', { id: 1, at: new Date(0), tags: new Set(['a']), names: new Map([[1, 'a']]) });
    // The first release saved no files.
    await cache.save?.(join(directory, 'saved.bcache'));
    await cache.close();
    packStored(commit, directory, { values, reads: replies.filter(([, reply]) => !reply.startsWith('-')) });
    console.log(`${commit}: ${reads.length} of ${2 * cases.length} Redis commands`);
  } finally {
    await node.kill();
  }
}

for (const commit of process.argv.slice(2)) {
  const work = mkdtempSync(join(tmpdir(), 'dcache-stored-'));
  await write(commit, work).finally(() => rmSync(work, { recursive: true, force: true }));
}
