import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { fromUtf8, utf8 } from '#base';
import { FakeS3, HandClock, onlyInFullRun, type S3Fault, type S3Server, s3Env, startRealS3, turn } from '#testing';
import { Archive } from './archive.ts';
import { cachedCredentials } from './credentials.ts';
import { openStorage } from './open-storage.ts';
import { encodeObject } from './record.ts';
import type { ObjectStorage } from './storage.ts';
import { testConditionalWriteAtomicity } from './write-race.ts';

const text = (value: string) => ({ chunks: [utf8(value)] });
const open = (url: string): ObjectStorage => openStorage(url, { env: s3Env });

async function listed(storage: ObjectStorage, folder: string, after?: string): Promise<string[]> {
  const names = [];
  for await (const name of storage.list(folder, after)) names.push(name);
  return names;
}

async function folderServer(): Promise<S3Server> {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-backup-'));
  return {
    url: (prefix) => pathToFileURL(join(folder, prefix)).href,
    stop: async () => rmSync(folder, { recursive: true }),
  };
}

async function started<Server extends S3Server>(t: TestContext, starting: Promise<Server>): Promise<Server> {
  const server = await starting;
  t.after(() => server.stop());
  return server;
}

const real = (program: Parameters<typeof startRealS3>[0]) => ({
  start: () => startRealS3(program),
  skip: onlyInFullRun || (!process.env[program] && `${program} is not set`),
});
const servers = {
  'a folder': { start: folderServer, skip: false },
  'the S3 of the tests': { start: () => FakeS3.start(), skip: false },
  MinIO: real('MINIO_SERVER'),
  SeaweedFS: real('SEAWEEDFS_SERVER'),
};

for (const [name, { start, skip }] of Object.entries(servers))
  test(`${name} stores, lists and deletes objects, and lets one of many create a name`, { skip }, async (t) => {
    const server = await started(t, start());
    const storage = open(server.url('a=b@c'));
    assert.equal(await storage.get('log/1'), undefined);
    assert.deepEqual(await listed(storage, 'log'), []);
    await new Archive(storage).probe();
    assert.equal(await testConditionalWriteAtomicity(storage), true);

    const won = await Promise.all([...'01234567'].map((writer) => storage.create('log/1', text(writer))));
    assert.equal(won.filter(Boolean).length, 1);
    assert.equal(fromUtf8((await storage.get('log/1'))!), String(won.indexOf(true)));

    const large = await encodeObject({}, [randomBytes(9_000_000)]);
    await storage.put('parts/large', text('replaced'));
    await storage.put('parts/large', large);
    assert.ok(Buffer.concat(large.chunks).equals((await storage.get('parts/large'))!));
    assert.equal(await storage.create('parts/large', large), false);

    // A page of a real server has 1,000 keys.
    const names = Array.from({ length: name.includes(' ') ? 12 : 1_004 }, (_, at) => String(10_000 + at));
    for (let at = 0; at < names.length; at += 32)
      await Promise.all(names.slice(at, at + 32).map((one) => storage.put(`many/${one}`, text(''))));
    await open(server.url('a=b@c2')).put('many/other', text('another backup'));
    assert.deepEqual(await listed(storage, 'many'), names);
    assert.deepEqual(await listed(storage, 'many', names[1]), names.slice(2));

    await storage.delete('log/1');
    await storage.delete('log/1');
    assert.equal(await storage.get('log/1'), undefined);

    const nowhere = open(server.url('x/y').replace('//bucket/', '//missing/'));
    await assert.rejects(new Archive(nowhere).head(), { code: 'storage', message: /create the bucket|must exist/ });
    if (name.includes(' ')) return;
    const stranger = openStorage(server.url('a'), { env: { ...s3Env, AWS_SECRET_ACCESS_KEY: 'wrong' } });
    await assert.rejects(stranger.get('log/1'), { code: 'storage', message: /403.*check the credentials/ });
  });

test('git sees no object of a backup, whether its directory is new or belongs to the user', async (t) => {
  const project = mkdtempSync(join(tmpdir(), 'dcache-backup-'));
  t.after(() => rmSync(project, { recursive: true }));
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: project, encoding: 'utf8' });
  git('init', '--quiet');
  mkdirSync(join(project, 'existing'));
  for (const name of ['new', 'existing']) await open(pathToFileURL(join(project, name)).href).put('log/1', text('x'));
  assert.equal(git('status', '--porcelain'), '');
});

test('S3 requests are repeated after a conflict, a limit of the rate, a server error and a lost connection', async (t) => {
  const s3 = await started(t, FakeS3.start());
  const faults: S3Fault[] = [409, 429, 500, 503, 'drop'];
  const left = new Map(faults.map((fault) => [`p/${fault}`, fault]));
  s3.fault = ({ key }) => {
    const fault = left.get(key);
    left.delete(key);
    return fault;
  };
  const storage = open(s3.url('p'));
  for (const isCreated of await Promise.all(faults.map((fault) => storage.create(`${fault}`, text('x')))))
    assert.ok(isCreated);
  assert.equal(s3.calls.length, 2 * faults.length);
});

test('a record whose answer was lost counts as written, and that of another writer does not', async (t) => {
  const s3 = await started(t, FakeS3.start());
  const archive = new Archive(open(s3.url('p')));
  const addition = { cluster: 'a', term: 1, timeMs: 1, position: { index: 1, stampMs: 0, revision: 0, hash: '' } };
  s3.fault = ({ key }) => (key.includes('log/') && !s3.objects.has(key) ? 'lose' : undefined);
  assert.equal((await archive.append(undefined, addition))?.sequence, 1);
  assert.equal(await archive.append(undefined, { ...addition, cluster: 'b' }), undefined);
});

test('a redirect is not followed, and neither it nor a foreign answer looks like an empty backup', async (t) => {
  const [s3, other] = [await started(t, FakeS3.start()), await started(t, FakeS3.start())];
  s3.location = `${other.endpoint}/bucket/p/log/1`;
  const storage = open(s3.url('p'));
  for (const status of [301, 302, 307, 403, 404]) {
    s3.fault = () => status;
    await assert.rejects(storage.get('log/1'), { code: 'storage', message: new RegExp(`returned ${status}`) });
  }
  s3.fault = () => 200;
  await assert.rejects(listed(storage, 'log'), /is not an S3 object listing/);
  assert.deepEqual([s3.calls.length, other.calls.length], [6, 0]);
});

test('a storage that ignores conditions gets no record', async (t) => {
  const s3 = await started(t, FakeS3.start());
  s3.ignoresConditions = true;
  const addition = { cluster: 'a', term: 1, timeMs: 1, position: { index: 1, stampMs: 0, revision: 0, hash: '' } };
  const appending = new Archive(open(s3.url('p'))).append(undefined, addition);
  await assert.rejects(appending, { code: 'unsupported', message: /ignores If-None-Match/ });
  assert.equal(s3.objects.size, 0);
});

test('the endpoint, the region and the credentials come from the variables, without line breaks', async (t) => {
  const s3 = await started(t, FakeS3.start());
  const env = { ...s3Env, AWS_ENDPOINT_URL: `${s3.endpoint}/`, AWS_REGION: 'auto', AWS_SESSION_TOKEN: 'token\r\n' };
  await openStorage('s3://bucket', { env }).put('a', text(''));
  const [{ key, headers }] = s3.calls as [(typeof s3.calls)[0]];
  assert.deepEqual([key, headers['x-amz-security-token']], ['a', 'token']);
  assert.match(headers.authorization!, /Credential=test-access-key\/\d{8}\/auto\/s3\//);
});

test('a wrong URL is refused with its cause, and is not repeated', () => {
  const wrong = {
    '/var/hunter2': /not a supported URL/,
    'file://hunter2/b': /three slashes/,
    's3://key:hunter2@bucket/p': /contains credentials/,
    's3://bucket/p?secret=hunter2': /unsupported query parameter/,
    's3:///hunter2': /invalid bucket name/,
    's3://bucket/hunter2 b': /special character/,
    's3://bucket/p?region=hunter2.test/': /invalid region/,
    's3://bucket/p?endpoint=hunter2:9000': /invalid endpoint/,
  };
  for (const [url, cause] of Object.entries(wrong))
    assert.throws(
      () => open(url),
      (error: Error) => error instanceof TypeError && cause.test(error.message) && !error.message.includes('hunter2'),
    );
  assert.throws(() => openStorage('s3://bucket/p', { env: {} }), /has no credentials/);
});

test('credentials of a function are renewed before they expire, and a request does not wait for that', async () => {
  const clock = new HandClock();
  let count = 0;
  let hangs = false;
  const get = cachedCredentials(() => {
    const expiration = new Date(clock.wallMs() + 3_600_000);
    return hangs ? new Promise(() => {}) : { accessKeyId: `key${++count}`, secretAccessKey: 's', expiration };
  }, clock);
  assert.deepEqual([(await get()).accessKeyId, (await get()).accessKeyId], ['key1', 'key1']);
  clock.pass(400_000);
  assert.equal((await get()).accessKeyId, 'key1');
  await turn();
  assert.equal((await get()).accessKeyId, 'key2');
  hangs = true;
  clock.pass(3_600_000);
  const late = assert.rejects(get(), /credential provider did not respond within/);
  clock.pass(10_000);
  await late;
});
