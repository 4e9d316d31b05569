import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { afterEach, test } from 'node:test';
import { utf8 } from '#base';
import { FakeS3, until } from '#testing';
import type { ServerContext } from '../api/context/server-context.ts';
import { Server } from './server.ts';

const servers: Server[] = [];

afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop())));

async function start(parts: ServerContext = {}, backup = ''): Promise<Server> {
  const options = { http: true, grpc: true, bootstrap: true, id: 'n1', addr: '127.0.0.1:0', rpcPort: 0, backup };
  const server = new Server(options, parts);
  servers.push(server);
  await server.start();
  await until('ready', () => server.isReady);
  return server;
}

const at = (server: Server, path: string): string => `http://${server.rpcAddr}${path}`;

test('the metrics of a node include its requests, Raft, Serf, the store and the process', async () => {
  const server = await start();
  await fetch(at(server, '/a'), { method: 'PUT', body: '1' });
  await (await fetch(at(server, '/a'))).text();
  await (await fetch(at(server, '/nothing'))).text();
  await (await fetch(at(server, '/a'), { method: 'PATCH' })).text();
  // Even the leader's own lag is above 0 while an entry is being applied.
  const text = await until('a lag of 0, beside the name of the node', async () => {
    const response = await fetch(at(server, '/-/metrics'));
    assert.match(response.headers.get('content-type') ?? '', /^text\/plain; version=0\.0\.4/);
    const metrics = await response.text();
    return /^raft_follower_lag_entries\{node="n1",raft_id="\d+"\} 0$/m.test(metrics) && metrics;
  });
  for (const line of [
    'dcache_request_duration_seconds_count{protocol="http",verb="get"} 2',
    'dcache_request_duration_seconds_count{protocol="http",verb="set"} 1',
    'dcache_request_errors_total{protocol="http",code="method-not-allowed"} 1',
    'dcache_read_hits_total 1',
    'dcache_read_misses_total 1',
    'dcache_ready 1',
    'raft_is_leader 1',
    'raft_voters 1',
    'serf_members{status="alive"} 1',
    'store_entries 1',
  ])
    assert.ok(text.includes(`\n${line}\n`), `${line} is not in\n${text}`);
  assert.match(text, /\nraft_commit_latency_seconds_count [1-9]/);
  assert.match(text, /\nmux_connections_accepted_total\{protocol="http"\} [1-9]/);
  assert.match(text, /\nprocess_resident_memory_bytes \d/);
});

test('the overview contains members, counters and the slowest requests', async () => {
  const server = await start();
  await fetch(at(server, '/a'), { method: 'PUT', body: '1' });
  await (await fetch(at(server, '/a'))).text();
  const overview = await until('a lag of 0', async () => {
    const seen = (await (await fetch(at(server, '/-/overview'))).json()) as ReturnType<Server['overview']>;
    return seen.members[0]?.lagEntries === 0 && seen;
  });
  assert.equal(overview.status.leader, 'n1');
  assert.deepEqual(
    overview.members.map(({ id, isLeader, isSelf, gossip, lagEntries }) => [id, isLeader, isSelf, gossip, lagEntries]),
    [['n1', true, true, 'alive', 0]],
  );
  assert.equal(overview.hits, 1);
  assert.equal(overview.requests.find(({ verb }) => verb === 'set')?.count, 1);
  assert.deepEqual(new Set(overview.slowest.map(({ verb, key }) => `${verb} ${key}`)), new Set(['set a', 'get a']));
});

test('the page loads everything from the node itself, and its policy allows no other sources', async () => {
  const server = await start();
  for (const path of ['/-', '/-/']) {
    const response = await fetch(at(server, path));
    assert.equal(response.status, 200);
    assert.match(response.headers.get('content-security-policy') ?? '', /^default-src 'none'; script-src 'self'/);
    const html = await response.text();
    assert.ok(!/https?:\/\//.test(html), 'no address of elsewhere');
    assert.ok(!/\son\w+=|\sstyle=/.test(html), 'nothing that the policy refuses');
    for (const [, target] of html.matchAll(/(?:src|href)="([^"#]+)"/g)) {
      const loaded = await fetch(new URL(target!, at(server, '/-/')));
      assert.equal(loaded.status, 200, target);
      assert.ok((await loaded.text()).length > 0, target);
    }
  }
  assert.equal((await fetch(at(server, '/-/../page.js'))).status, 404);
  assert.equal((await fetch(at(server, '/-/'), { method: 'POST' })).status, 405);
  assert.equal((await fetch(at(server, '/-/'), { method: 'HEAD' })).status, 200);
});

test('with request logging, each request has a number in the log and in its response', async () => {
  const lines: { fields: object; message: string }[] = [];
  const say = (fields: object, message: string): void => void lines.push({ fields, message });
  const server = await start({
    logger: { debug: say, info: () => {}, warn: () => {}, error: say },
    logsRequests: true,
  });
  const response = await fetch(at(server, '/b%0A'), { method: 'PUT', body: '1' });
  const id = Number(response.headers.get('dcache-request'));
  assert.ok(id > 0);
  const line = lines.find(({ fields }) => 'request' in fields && fields.request === id);
  assert.equal(line?.message, 'request');
  assert.deepEqual({ ...line.fields, ms: 0 }, { request: id, protocol: 'http', verb: 'set', key: '*', ms: 0 });
  assert.ok(await server.read(utf8('b\n')));
});

test('all metrics are documented, and all documented ones exist', async () => {
  const s3 = await FakeS3.start();
  const server = await start(
    { backup: { credentials: () => ({ accessKeyId: 'a', secretAccessKey: 's' }) } },
    s3.url('p'),
  );
  const { text } = await server.metrics();
  await server.stop().finally(() => s3.stop());
  const told = [...text.matchAll(/^# TYPE ((?:dcache|raft|serf|store|mux)_\S+)/gm)].map((match) => match[1]);
  const docs = await readFile(new URL('../../../docs/observability.md', import.meta.url), 'utf8');
  const documented = [...docs.matchAll(/^\| `(\w+)` \| (?:counter|gauge|histogram) /gm)].map((match) => match[1]);
  // This node has no certificate files.
  const expected = documented.filter((name) => !name!.startsWith('dcache_certificate_'));
  assert.deepEqual(expected, told);
});

test('a read with the current revision returns 304 without a value, until the key changes', async () => {
  const server = await start();
  const set = await fetch(at(server, '/a'), { method: 'PUT', body: 'one' });
  const etag = set.headers.get('etag') ?? '';
  const ask = (ifNoneMatch: string): Promise<Response> =>
    fetch(at(server, '/a'), { headers: { 'if-none-match': ifNoneMatch } });
  for (const same of [etag, `W/${etag}`, `"0", ${etag}`, '*']) {
    const response = await ask(same);
    assert.equal(response.status, 304, same);
    assert.equal(response.headers.get('etag'), etag);
    assert.equal(await response.text(), '');
  }
  assert.equal((await ask('"0"')).status, 200);
  await fetch(at(server, '/a'), { method: 'PUT', body: 'two' });
  const changed = await ask(etag);
  assert.equal(changed.status, 200);
  assert.equal(await changed.text(), 'two');
});

test("a value keeps its Content-Type, other protocols return only the value, and an HTML value is isolated from the server's pages", async () => {
  const server = await start();
  const typed = await fetch(at(server, '/page'), {
    method: 'PUT',
    body: '<h1>hi</h1>',
    headers: { 'content-type': 'text/html;charset=UTF-8' },
  });
  assert.equal(typed.status, 200);
  const page = await fetch(at(server, '/page'));
  assert.equal(page.headers.get('content-type'), 'text/html;charset=UTF-8', 'to the letter');
  assert.equal(page.headers.get('content-security-policy'), 'sandbox');
  assert.equal(page.headers.get('x-content-type-options'), 'nosniff');
  assert.equal(await page.text(), '<h1>hi</h1>');
  const found = await server.read(utf8('page'));
  assert.equal(Buffer.from(found?.value ?? []).toString(), '<h1>hi</h1>');
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  await fetch(at(server, '/page'), { method: 'PUT', body: 'x', headers: form });
  const plain = await fetch(at(server, '/page'), { method: 'HEAD' });
  assert.equal(plain.headers.get('content-type'), form['content-type'], 'also what curl says of any body');
  await fetch(at(server, '/bare'), { method: 'PUT', body: new Uint8Array([120]) });
  const bare = await fetch(at(server, '/bare'));
  assert.equal(bare.headers.get('content-type'), 'application/octet-stream');
  assert.equal(bare.headers.get('content-security-policy'), null);
});

for (const [path, header, restBytes] of [
  ['the fast path for writes', '', 1],
  ['the general path', 'if-none-match: *\r\n', 1],
  ['node:http, which takes over a long request', '', 300_000],
] as const)
  test(`the duration of an upload includes the wait for its body on ${path}`, async (context) => {
    const server = await start();
    const socket = connect(Number(server.rpcAddr.split(':')[1]), '127.0.0.1');
    context.after(() => socket.destroy());
    const write = `PUT /slow HTTP/1.1\r\nhost: localhost\r\n${header}content-length: ${1 + restBytes}\r\n\r\na`;
    socket.write(`GET /-/live HTTP/1.1\r\nhost: localhost\r\n\r\n${write}`);
    // The node reads the start of the write after it has replied to the first request.
    await once(socket, 'data');
    await (await fetch(at(server, '/-/live'))).text();
    const realNow = performance.now.bind(performance);
    context.mock.method(performance, 'now', () => realNow() + 900);
    socket.write('b'.repeat(restBytes));
    await once(socket, 'data');
    const { ms } = await until('it is listed', () => server.overview().slowest.find(({ key }) => key === 'slow'));
    assert.ok(ms >= 900, `${ms} ms`);
  });
