import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import dns from 'node:dns';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import http, { type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { s3Env, temporaryDirectory } from '#testing';
import { Archive } from './archive.ts';
import { isFull } from './errors.ts';
import { createAgent, proxyAdvice } from './http-exchange.ts';
import { awsEndpoint, openStorage } from './open-storage.ts';
import { roleProviderFromEnv } from './role-credentials.ts';
import { testConditionalWriteAtomicity } from './write-race.ts';

type Answer = readonly [status: number, body?: string, headers?: Record<string, string>];
const failure = (status: number, code: string): Answer => [status, `<Error><Code>${code}</Code></Error>`];
const open = (endpoint: string, env = s3Env) => openStorage(`s3://bucket/p?endpoint=${endpoint}`, { env });

/** Starts a server on the loopback, and returns its address. */
async function serve(t: TestContext, answer: (request: IncomingMessage, body: Buffer) => Answer): Promise<string> {
  const server = http.createServer(async (request, response) => {
    const [status, body, headers] = answer(request, Buffer.concat(await request.toArray()));
    response.writeHead(status, headers).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('style=virtual puts the bucket into the host name', async (t) => {
  const { lookup } = dns;
  t.mock.method(dns, 'lookup', (_: string, ...rest: [never, never]) => lookup('127.0.0.1', ...rest));
  const endpoint = await serve(t, ({ headers, url }) => [200, `${headers.host}${url}`]);
  const storage = open(`${endpoint.replace('127.0.0.1', 'localhost')}&style=virtual`);
  assert.match(String(await storage.get('a')), /^bucket\.localhost:\d+\/p\/a$/);
  assert.throws(() => open(`${endpoint}&style=virtual`), /requires a DNS name/);
  assert.throws(() => open(`${endpoint}&style=host`), /path or virtual/);
});

test('each write has the checksum that Object Lock demands', async (t) => {
  const endpoint = await serve(t, ({ headers }, body) => [
    headers['content-md5'] === createHash('md5').update(body).digest('base64') ? 200 : 400,
  ]);
  for (const chunks of [[], [randomBytes(5), randomBytes(2_500_000)]])
    assert.ok(await open(endpoint).create('a', { chunks }));
});

test('the probe tells what is wrong with a storage', async (t) => {
  const probe = async (read: Answer, write: Answer): Promise<void> =>
    new Archive(open(await serve(t, ({ method }) => (method === 'GET' ? read : write)))).probe();
  await assert.rejects(probe(failure(404, 'NoSuchKey'), [501]), { code: 'unsupported', message: /If-None-Match/ });
  await assert.rejects(probe(failure(403, 'AccessDenied'), [200]), /missing objects are reported as forbidden/);
  await assert.rejects(probe([301, '', { 'x-amz-bucket-region': 'eu-west-1' }], [200]), /add region=eu-west-1/);
});

test('a full bucket is recognized by its status or by its error code', async (t) => {
  const answers = [failure(507, 'XMinioStorageFull'), failure(403, 'QuotaExceeded'), failure(403, 'AccessDenied')];
  const write = async (answer: Answer) => open(await serve(t, () => answer)).create('a', { chunks: [] });
  assert.deepEqual(await Promise.all(answers.map((answer) => write(answer).then(String, isFull))), [true, true, false]);
});

test('requests have the proxy settings of Node.js, and an error tells of an unused proxy', (t) => {
  const [url, { globalAgent }, { env }] = [new URL('http://127.0.0.1'), http, process];
  t.after(() => [Object.assign(http, { globalAgent }), Object.assign(process, { env })]);
  const proxyEnv = { HTTP_PROXY: 'http://127.0.0.1:1' };
  process.env = proxyEnv;
  http.globalAgent = new http.Agent();
  assert.match(proxyAdvice(url), /HTTP_PROXY is used only with NODE_USE_ENV_PROXY=1/);
  http.globalAgent = new http.Agent({ proxyEnv } as http.AgentOptions);
  assert.equal(Reflect.get(createAgent(url), 'options').proxyEnv, proxyEnv);
});

for (const source of ['a container', 'a web identity'])
  test(`the credentials of ${source} are renewed as soon as the storage calls them expired`, async (t) => {
    const folder = temporaryDirectory('dcache-role-');
    const file = join(folder, 'token');
    let [valid, asked] = ['', 0];
    const issuer = await serve(t, ({ method, headers }, body) => {
      asked++;
      const token = headers.authorization ?? new URLSearchParams(String(body)).get('WebIdentityToken');
      if (token === 'broken') return [200, '{"SecretAccessKey": hunter2'];
      const fields = {
        AccessKeyId: 'id',
        SecretAccessKey: 's',
        Expiration: new Date(Date.now() + 3_600_000).toISOString(),
      };
      if (method === 'GET') return [200, JSON.stringify({ ...fields, Token: token })];
      return [
        200,
        Object.entries({ ...fields, SessionToken: token })
          .map(([name, text]) => `<${name}>${text}</${name}>`)
          .join(''),
      ];
    });
    const env: Record<string, string> =
      source === 'a container'
        ? { AWS_CONTAINER_CREDENTIALS_FULL_URI: issuer, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file }
        : { AWS_ENDPOINT_URL_STS: issuer, AWS_ROLE_ARN: 'role', AWS_WEB_IDENTITY_TOKEN_FILE: file };
    const storage = open(
      await serve(t, ({ headers }) =>
        headers['x-amz-security-token'] === valid ? [200, valid] : failure(400, 'ExpiredToken'),
      ),
      env,
    );
    for (valid of ['first', 'first', 'second']) {
      writeFileSync(file, `${valid}\n`);
      assert.equal(String(await storage.get('a')), valid);
    }
    assert.equal(asked, 2);
    valid = 'third';
    await assert.rejects(storage.get('a'), /have expired/);
    writeFileSync(file, 'broken');
    await assert.rejects(
      async () => roleProviderFromEnv(env, issuer, undefined)!(),
      /: http:\S+ returned 200 without credentials; [a-z ]+$/,
    );
  });

test("the backup's own keys replace those of the application, and are not mixed with them", async (t) => {
  const endpoint = await serve(t, ({ headers }) => [
    200,
    `${headers['x-amz-security-token']} ${headers.authorization}`,
  ]);
  const half = { ...s3Env, AWS_SESSION_TOKEN: 'application', DCACHE_BACKUP_ACCESS_KEY_ID: 'own' };
  const whole = { ...half, DCACHE_BACKUP_SECRET_ACCESS_KEY: 'key' };
  assert.match(String(await open(endpoint, whole).get('a')), /^undefined .*Credential=own\//);
  assert.throws(() => open(endpoint, half), /credentials are incomplete/);
});

test('a web identity token goes to the most specific endpoint', async (t) => {
  const issuer = (name: string): Promise<string> => serve(t, () => failure(403, name));
  const directory = temporaryDirectory('dcache-role-');
  const file = join(directory, 'token');
  writeFileSync(file, 'token');
  const byDefault = await issuer('Default');
  const general = {
    AWS_ROLE_ARN: 'role',
    AWS_WEB_IDENTITY_TOKEN_FILE: file,
    AWS_ENDPOINT_URL: await issuer('General'),
  };
  const specific = { ...general, AWS_ENDPOINT_URL_STS: await issuer('Specific') };
  await assert.rejects(async () => roleProviderFromEnv(general, byDefault, undefined)!(), /General/);
  await assert.rejects(async () => roleProviderFromEnv(specific, byDefault, undefined)!(), /Specific/);
});

test('each AWS partition has its domain', () => {
  assert.equal(awsEndpoint('s3', 'eu-west-1'), 'https://s3.eu-west-1.amazonaws.com');
  assert.equal(awsEndpoint('s3', 'cn-north-1'), 'https://s3.cn-north-1.amazonaws.com.cn');
  assert.equal(awsEndpoint('sts', 'eusc-de-east-1'), 'https://sts.eusc-de-east-1.amazonaws.eu');
});

test('the test of atomicity repeats no write that an object store has throttled', async (t) => {
  const written: string[] = [];
  let throttlesAll = false;
  const endpoint = await serve(t, ({ method, url }) => {
    if (method !== 'PUT') return [204];
    const isThrottled = throttlesAll || written.includes(url!);
    written.push(url!);
    return isThrottled ? failure(429, 'TooManyRequests') : [200];
  });
  assert.equal(await testConditionalWriteAtomicity(open(endpoint)), true);
  assert.equal(written.length, 12);
  throttlesAll = true;
  await assert.rejects(testConditionalWriteAtomicity(open(endpoint)), /throttled all test writes/);
});
