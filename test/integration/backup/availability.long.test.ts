import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Archive, openStorage } from '#backup';
import { eventually } from '#testing';
import { type BackedNode, Site } from './backed-node.ts';

/** Opens connections that wait for news. Returns a function that checks every way to learn that none will come. */
async function observe({ server, redis }: BackedNode): Promise<(reason: RegExp) => Promise<void>> {
  const [blocked, ...listeners] = [1, 2, 3].map(() => redis.duplicate().on('error', () => {}));
  await listeners[0]!.subscribe('news');
  await listeners[1]!.call('CLIENT', 'TRACKING', 'ON');
  const popped = blocked!.blpop('list', 0).catch(String);
  await eventually('a client is blocked', async () => (await redis.info('clients')).includes('blocked_clients:1'));
  return async (reason) => {
    await eventually('PING fails', async () => reason.test(await redis.ping().catch(String)));
    assert.equal(server.isReady, false);
    for (const words of ['GET k', 'SET k v', 'PUBLISH news x', 'SPUBLISH news x', 'BLPOP list 0', 'EVAL return 0']) {
      const [name, ...args] = words.split(' ');
      await assert.rejects(redis.call(name!, ...args), reason, words);
    }
    await assert.rejects(server.read(Buffer.from('k'), { level: 'local' }), reason);
    assert.equal((await redis.role())[0], 'slave');
    assert.match(await redis.info('replication'), /master_link_status:down/);
    await eventually('listening clients are disconnected', () => listeners.every(({ status }) => status === 'end'));
    assert.match(String(await popped), /^ReplyError: LOADING /);
    assert.equal(await blocked!.quit(), 'OK', 'a blocked client keeps its connection');
  };
}

describe('a node with a backup', { concurrency: 3 }, () => {
  test('says everywhere that it is a standby, and its successor logs once what the handover costs', async (t) => {
    const site = await Site.open(t);
    const assertUnavailable = await observe(await site.start('old'));
    const next = await site.start('next');
    await assertUnavailable(/another cluster has taken over/);
    assert.equal(next.log.match(/its clients will get errors from now on. To avoid this/g)?.length, 1);
  });

  test('stops serving with its follower when its lease expires, and serves again with the object store', async (t) => {
    const site = await Site.open(t);
    const leader = await site.start('leader', { bootstrap: true, voters: 1, backupTakeoverMs: 2_000 });
    const nodes = [leader, await site.start('follower', { join: [leader.addr] })];
    const checks = await Promise.all(nodes.map(observe));
    site.s3.objects.set('p/standby', Buffer.from('probe'));
    site.s3.fault = ({ key }) => {
      if (key === 'p/heartbeat') site.cutOff('leader', 'follower');
      return undefined;
    };
    for (const assertUnavailable of checks) await assertUnavailable(/until it reaches its backup/);
    site.cutOff();
    for (const { redis } of nodes) await eventually('it serves again', () => redis.set('k', 'v'));
  });

  test('enters standby at a record in a newer format', async (t) => {
    const site = await Site.open(t);
    const node = await site.start('node');
    const assertUnavailable = await observe(node);
    await node.saved();
    const content = Buffer.from('DCBACKUP\0\0\0\x09');
    const object = Buffer.concat([content, createHash('sha256').update(content).digest()]);
    site.s3.objects.set(`p/log/${String(site.count('log') + 1).padStart(16, '0')}`, object).set('p/handover', object);
    await assertUnavailable(/another cluster has taken over/);
    await eventually('it names the cause', () => /newer version \(format 9.*is entering standby/.test(node.log));
  });

  test('passes the leadership on if it alone has lost the object store', async (t) => {
    const site = await Site.open(t);
    const nodes = await site.cluster('node', { backupTakeoverMs: 5_000 });
    const leader = await eventually('a leader', () => nodes.find(({ leads }) => leads));
    site.cutOff(leader.id);
    await eventually('a write succeeds', () => leader.redis.set('k', 'v'));
    const uploads = (node: BackedNode): boolean => node !== leader && node.server.overview().backup?.ageMs === 0;
    await eventually('another leader has uploaded it', () => nodes.some(uploads));
  });

  test('takes over with the data directory of an earlier deployment', async (t) => {
    const site = await Site.open(t);
    const disk = { inMemory: false, dataDir: site.folder };
    const blue = await site.start('blue', disk);
    const green = await site.start('green', { inMemory: false, dataDir: join(site.folder, 'green') });
    await blue.stop();
    await green.redis.set('k', 'green');
    assert.equal(await (await site.start('blue', disk)).redis.get('k'), 'green');
  });

  test('recognizes its backup after more writers than a record names, and still refuses another backup', async (t) => {
    const site = await Site.open(t);
    const disk = { inMemory: false, dataDir: site.folder };
    await (await site.start('blue', disk)).stop();
    const credentials = () => ({ accessKeyId: 'test', secretAccessKey: 'not checked' });
    for (const prefix of ['p', 'other']) {
      const backup = site.s3.url(prefix);
      const green = await site.start('green', { backup });
      await green.redis.set('k', prefix);
      await green.stop();
      const archive = new Archive(openStorage(backup, { credentials }));
      let head = await archive.head();
      for (let n = 0; n < 20; n++) head = await archive.append(head, { ...head!, cluster: `writer-${n}` });
    }
    await assert.rejects(site.start('blue', { ...disk, backup: site.s3.url('other') }), /nothing was changed/);
    const blue = await site.start('blue', disk);
    assert.equal(await blue.redis.get('k'), 'p');
    assert.match(blue.log, /replaced cluster to \S+replaced-.*To recover them.*replaced-data\.md/);
  });

  test('withdraws its handover request if its start is interrupted', async (t) => {
    const site = await Site.open(t);
    const old = await site.start('old');
    site.cutOff('old');
    const next = await site.create('next');
    const starting = assert.rejects(next.start(), /stopped during startup/);
    await eventually('it has asked', () => next.log.includes('requests a handover'));
    await Promise.all([next.stop(), starting]);
    assert.equal(site.s3.objects.has('p/handover'), false);
    site.cutOff();
    await eventually('the old node accepts writes', () => old.redis.set('k', 'v'));
  });
});
