/** Scripts that block a node for seconds. The cluster keeps its leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { onlyInFullRun } from '#testing';
import { Cluster, ofCluster } from '../support/harness.ts';

const jobs = 20_000;
const prefix = `bull:${'long-name-'.repeat(4)}:`;
const fill = `for id = 1, ${jobs} do redis.call('HSET', ARGV[1] .. id, 'data', id) redis.call('RPUSH', KEYS[1], id) end`;
/** It uses more keys than MULTI may, and their checks would exceed the usual limit for an entry of the log. */
const drain = `for _, id in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do
  local job = ARGV[1] .. id
  redis.call('HGET', job, 'parentKey')
  redis.call('DEL', job, job .. ':logs', job .. ':dependencies', job .. ':processed', job .. ':failed', job .. ':unsuccessful')
end return redis.call('DEL', KEYS[1])`;

/** A TLS socket cannot send from within a script, so that script also outlasts a single announcement. */
const setups = [
  { links: 'plain', flags: [], timeoutMs: 2_500 },
  { links: 'encrypted', flags: ['--encrypt', Buffer.alloc(32, 7).toString('base64')], timeoutMs: 7_000 },
];

for (const { links, flags, timeoutMs } of setups)
  test(`long scripts succeed or change nothing, and cost no leadership on ${links} links`, {
    skip: (links === 'encrypted' && onlyInFullRun) || ofCluster.skip,
  }, async (t) => {
    const cluster = await Cluster.start(3, ['--resp', '--script-timeout', `${timeoutMs}ms`, ...flags]);
    const leader = await cluster.leader();
    const [onLeader, onFollower] = [leader, (await cluster.followers())[0]!].map(
      ({ rpcPort }) => new Redis(rpcPort),
    ) as [Redis, Redis];
    t.after(async () => {
      for (const client of [onLeader, onFollower]) client.disconnect();
      await cluster.destroy();
    });
    const elections = (): number =>
      cluster.nodes.flatMap((node) => node.output.match(/ became leader|no leader/g) ?? []).length;
    const before = elections();
    assert.ok(before > 0);

    await assert.rejects(
      onLeader.eval("redis.call('SET', 'never', 1) while true do end", 0),
      new RegExp(`more than ${timeoutMs} ms`),
    );
    await onLeader.eval(fill, 1, 'waiting', prefix);
    assert.equal(await onFollower.dbsize(), jobs + 1);

    // Each of these writes would make the script run again.
    let isDrained = false;
    const consuming = (async () => {
      while (!isDrained) await onLeader.lmove('waiting', 'waiting', 'LEFT', 'RIGHT').catch(() => {});
    })();
    try {
      assert.equal(await onFollower.eval(drain, 1, 'waiting', prefix), 1);
    } finally {
      isDrained = true;
    }
    await consuming;
    assert.equal(await onLeader.dbsize(), 0);
    assert.equal(elections(), before);
  });
