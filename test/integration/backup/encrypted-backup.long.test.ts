import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { test } from 'node:test';
import { eventually, onlyInFullRun, s3Env } from '#testing';
import { clientBin, run } from '../support/harness.ts';
import { Site } from './backed-node.ts';

const oldKey = randomBytes(32).toString('base64');
const newKey = randomBytes(32).toString('base64');
const marker = 'a-private-marker';

const client = (key: string, ...args: string[]) =>
  run(process.execPath, [clientBin, ...args], { env: { ...s3Env, DCACHE_BACKUP_KEY: key } });
const hasMarker = ({ s3 }: Site): boolean =>
  [...s3.objects.values()].some((bytes) => Buffer.from(bytes).includes(marker));

test('the bucket shows no data, and a wrong or missing key changes nothing', async (t) => {
  const site = await Site.open(t);
  const url = site.s3.url('p');
  const disk = { inMemory: false, dataDir: join(site.folder, 'disk') };
  const node = await site.start('node', { ...disk, backupKey: oldKey });
  await node.redis.set(marker, marker.repeat(200_000));
  await node.redis.bgsave();
  await eventually('a snapshot has the value', () => site.count('snapshots') === 2);
  await node.stop();

  const before = new Map(site.s3.objects);
  await assert.rejects(site.start('missing'), /id [\da-f]{16}; add that key to backupKey, which contains no key/);
  await assert.rejects(
    site.start('node', { ...disk, backupKey: newKey }),
    /which contains only [\da-f]{16}\. List it first/,
  );
  await assert.rejects(site.start('short', { backupKey: 'hunter2' }), /^(?!.*hunter2).*32 random bytes/);
  for (const args of [['backup-list'], ['backup-check'], ['backup-restore', '--to', url, '--replace']]) {
    const { code, stderr } = await client(newKey, ...args, url);
    assert.match(stderr, /^[^\n]*add that key to DCACHE_BACKUP_KEY.*\[unknown-key\]\n$/);
    assert.equal(code, 1);
  }
  assert.deepEqual(new Map(site.s3.objects), before);

  assert.match((await client(oldKey, 'backup-list', url)).stdout, /latest +key [\da-f]{16}, /);
  await client(`${newKey} ${oldKey}`, 'backup-restore', url, '--to', site.s3.url('copy'));
  const copy = await site.start('copy', { backup: site.s3.url('copy'), backupKey: newKey });
  assert.equal(await copy.redis.get(marker), marker.repeat(200_000));
  assert.equal(hasMarker(site), false);
});

test('encryption is enabled, rotated and disabled, and the latest state then needs only the first key', {
  skip: onlyInFullRun,
}, async (t) => {
  const site = await Site.open(t);
  const plain = await site.start('plain');
  await plain.redis.set('k', marker);
  await plain.stop();
  assert.equal(hasMarker(site), true);
  await assert.rejects(site.start('early', { backupKey: oldKey }), /is not encrypted.*add the word none/);

  for (const backupKey of [
    [oldKey, 'none'],
    [newKey, oldKey],
    ['none', newKey],
  ]) {
    const snapshots = site.count('snapshots');
    // The first instance cannot upload the snapshot, so the second one must.
    site.s3.fault = ({ method, key }) => (method === 'PUT' && key.includes('/parts/') ? 403 : undefined);
    await (await site.start('failing', { backupKey })).stop();
    site.cutOff();
    const both = await site.start('both', { backupKey });
    await eventually('a snapshot has the new key', () => site.count('snapshots') > snapshots);
    await both.stop();
    const single = await site.start('single', { backupKey: backupKey[0]! });
    assert.equal(await single.redis.get('k'), marker);
    await single.stop();
    assert.equal(site.count('snapshots'), snapshots + 1);
  }
  const { code, stdout } = await client('', 'backup-check', site.s3.url('p'));
  assert.match(
    stdout,
    /none of \d+ objects damaged; \d+ older objects are encrypted with a backup key that was not supplied/,
  );
  assert.equal(code, 0);
  const pruning = await site.start('pruning', { backupRetentionMs: 1_000 });
  await eventually('the objects of removed keys are deleted', () => site.count('snapshots') === 1);
  assert.doesNotMatch(pruning.log, /fails/);
});

test('a successor keeps the key while a standby lacks the new one, so its deployment can fail', async (t) => {
  const site = await Site.open(t);
  const old = await site.start('old', { backupKey: oldKey });
  await old.redis.set('k', 'v');
  const next = await site.start('next', { backupKey: [newKey, oldKey] });
  await eventually('the old node is a standby', () => old.isHandedOver);
  await eventually('the successor warns', () => /still uses key .* a standby may not have/.test(next.log));
  await next.redis.append('k', 'w');
  await next.stop();
  assert.equal((await client(oldKey, 'backup-check', site.s3.url('p'))).code, 0);
});

test('a standby that has the new key does not delay it', async (t) => {
  const site = await Site.open(t);
  await site.start('old', { backupKey: [oldKey, newKey] });
  await site.start('next', { backupKey: [newKey, oldKey] });
  await eventually('a snapshot has the new key', () => site.count('snapshots') === 2);
  assert.equal((await client(newKey, 'backup-check', site.s3.url('p'))).code, 0);
});

test('a leader begins to encrypt when the last member without the key has left', { skip: onlyInFullRun }, async (t) => {
  const site = await Site.open(t);
  const old = await site.start('old', { bootstrap: true });
  const options = { join: [old.addr], backupKey: [newKey, 'none'] };
  const nodes = await Promise.all(['a', 'b'].map((id) => site.start(id, options)));
  await old.transferLeadership();
  await eventually('the leader warns', () =>
    nodes.some(({ log }) => /is still unencrypted, because node old/.test(log)),
  );
  assert.equal((await client('', 'backup-check', site.s3.url('p'))).code, 0);
  await old.stop();
  await eventually(
    'the state needs only the key',
    async () => (await client(newKey, 'backup-check', site.s3.url('p'))).code === 0,
  );
});

test('backup-restore keeps the key of the backup that it continues', async (t) => {
  const site = await Site.open(t);
  const url = site.s3.url('p');
  await (await site.start('node', { backupKey: oldKey })).stop();
  assert.equal((await client(`${newKey} ${oldKey}`, 'backup-restore', url, '--to', url, '--replace')).code, 0);
  await site.start('next', { backupKey: oldKey });
});

test('a cut, forged or renamed object is damage', async (t) => {
  const site = await Site.open(t);
  await (await site.start('node', { backupKey: oldKey })).stop();
  const name = 'p/log/0000000000000002';
  const content = Buffer.from(site.s3.objects.get(name)!).subarray(0, -32);
  content[60]! ^= 1;
  for (const [bytes, expected] of [
    [content, /damaged.*checksum mismatch/],
    [Buffer.concat([content, createHash('sha256').update(content).digest()]), /damaged.*authentication failed/],
    [site.s3.objects.get('p/log/0000000000000001')!, /damaged.*authentication failed/],
  ] as const) {
    site.s3.objects.set(name, bytes);
    await assert.rejects(site.start('next', { backupKey: oldKey }), expected);
  }
});
