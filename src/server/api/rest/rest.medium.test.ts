import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { after, before, test } from 'node:test';
import { atOnce } from '#base';
import type { Words } from '#redis';
import { EventFormat, JsonFormat, ReplyScanner, readCommands } from '#redis';
import { eventually } from '#testing';
import { startRedis, type TestRedis } from '../../node/solo/testing.ts';
import { ClientResources } from '../client-resources.ts';
import { InnerSocket } from './inner-socket.ts';

let open: TestRedis;
let locked: TestRedis;

before(async () => {
  [open, locked] = [await startRedis({ http: true }), await startRedis({ http: true, password: 'secret' })];
});

after(() => Promise.all([open.stop(), locked.stop()]));

interface Sent {
  readonly method?: string;
  readonly headers?: Record<string, string>;
  readonly to?: TestRedis;
}

async function begin(
  path: string,
  body?: unknown,
  { method, headers, to = open }: Sent = {},
): Promise<IncomingMessage> {
  method ??= body === undefined ? 'GET' : 'POST';
  const sent = request({ host: to.host, port: to.port, path: `/-/redis${path}`, method, headers, agent: false });
  sent.end(Array.isArray(body) ? JSON.stringify(body) : body);
  return (await once(sent, 'response'))[0];
}

async function textOf(response: IncomingMessage): Promise<string> {
  return Buffer.concat(await response.toArray())
    .toString()
    .trim();
}

/** Returns the status and the body. */
async function ask(path: string, body?: unknown, sent?: Sent): Promise<string> {
  const response = await begin(path, body, sent);
  return `${response.statusCode} ${await textOf(response)}`;
}

const clients = async (): Promise<number> => (await ask('/client/list')).split(' addr=').length - 2;

test('a command is a path, with the body and the parameters as further arguments', async () => {
  assert.equal(await ask('/set/a%2Fb/x%20y/EX/100'), '200 {"result":"OK"}');
  assert.equal(await ask('/GET/a%2Fb'), '200 {"result":"x y"}');
  assert.equal(await ask('/set/bytes?EX=100&NX', Buffer.from([0, 255, 34])), '200 {"result":"OK"}');
  assert.equal(await ask('/ttl/bytes'), '200 {"result":100}');
  assert.equal(await ask('/get/bytes'), '200 {"result":"\\u0000\ufffd\\""}');
  assert.equal(
    await ask('/get/bytes', undefined, { headers: { 'upstash-encoding': 'base64' } }),
    '200 {"result":"AP8i"}',
  );
  assert.equal(await ask('/set/empty', ''), '200 {"result":"OK"}');
  assert.equal(await ask('/mget/empty/none'), '200 {"result":["",null]}');
  assert.equal(await ask('/get'), `400 {"error":"ERR wrong number of arguments for 'get' command"}`);
  assert.match(await ask('/get/%zz'), /^400 {"error":"ERR the path contains an invalid escape/);
  assert.match(await ask('/get/a', '', { method: 'DELETE' }), /^405 .*use GET, POST, PUT/);
});

test('integers of 64 bits are exact in both directions', async () => {
  assert.equal(await ask('', '["INCRBY", "big", 9007199254740993]'), '200 {"result":9007199254740993}');
});

test('a number in the path selects the database, and nothing runs if it does not exist', async () => {
  assert.equal(await ask('/3/pipeline', [['SET', 'where', 3]]), '200 [{"result":"OK"}]');
  assert.equal(await ask('/3', ['GET', 'where']), '200 {"result":"3"}');
  assert.match(await ask('/999/set/where/999'), /^400 .*out of range/);
  assert.equal(await ask('/get/where'), '200 {"result":null}');
});

test('commands that need a connection or wait get an error in their place of a pipeline', async () => {
  const refused = ['BLPOP q 0', 'MULTI', 'SELECT 1', 'SUBSCRIBE a', 'CLIENT REPLY OFF', 'HELLO 3', 'QUIT', 'SYNC'];
  refused.push('XREAD COUNT 1 BLOCK 0 STREAMS s $', 'SCRIPT DEBUG YES', 'WAIT 9 0', 'MONITOR', 'WATCH a', 'POST');
  const sent = refused.flatMap((one) => [one.split(' '), ['INCR', 'turn']]);
  const results = JSON.parse((await ask('/pipeline', [...sent, ['XREAD', 'STREAMS', 'block', 0], []])).slice(4));
  for (const [at, command] of refused.entries()) {
    assert.match(results[2 * at].error, /does not work over HTTP/, command);
    assert.deepEqual(results[2 * at + 1], { result: at + 1 });
  }
  assert.deepEqual(results.slice(-2), [{ result: null }, { error: 'ERR the command is empty' }]);
  assert.match(await ask('/blpop/q/0'), /^400 .*'blpop' does not work over HTTP: it blocks/);
  assert.equal(await ask('/pipeline', []), '200 []');
  const headers = { 'upstash-response-format': 'resp2' };
  const raw = await ask('/pipeline', [[], ['ECHO', ''], ['MGET', 'turn', 'none']], { headers });
  assert.equal(raw, '200 -ERR the command is empty\r\n$0\r\n\r\n*2\r\n$2\r\n14\r\n$-1');
});

test('a transaction runs completely, or not at all if a command is refused', async () => {
  const set = ['SET', 'atomic', 'x'];
  assert.match(await ask('/multi-exec', [set, ['GET']]), /^400 {"error":"ERR wrong number of arguments/);
  assert.match(await ask('/multi-exec', [set, ['EXEC']]), /^400 .*'exec' does not work/);
  assert.equal(await ask('/exists/atomic'), '200 {"result":0}');
  assert.equal(
    await ask('/multi-exec', [set, ['INCR', 'atomic'], ['MGET', 'atomic']]),
    '200 [{"result":"OK"},{"error":"ERR value is not an integer or out of range"},{"result":["x"]}]',
  );
});

test('nothing runs if a body is invalid or too large', async () => {
  const start = '[["SET","never",1]';
  for (const rest of ['', ',', ',]', ']x', ',["GET",null]]', ',[["GET"]]]', ',["a\\x"]]', ',["a', ',"GET"]', ',[01]]'])
    assert.match(await ask('/pipeline', start + rest), /^400 {"error":"ERR expected .* at byte \d+/, rest);
  assert.match(await ask('/pipeline', `${start}${',[]'.repeat(100_000)}]`), /^413 .*more than 100000 commands/);
  assert.match(await ask('', `["DEL"${',1'.repeat(1_000_000)}]`), /^413 .*more than 1000000 arguments/);
  assert.equal(await ask('/exists/never'), '200 {"result":0}');
});

test('the words of a body are those that JSON.parse finds', () => {
  const text = ' [ [ "a\\"\\\\", "ä\\u00e4\\ud83d\\ude00\\n", "水" ,-1.5,true ] ,\n[""] ] ';
  const found: Words[] = [];
  Array.from(readCommands(Buffer.from(text), true, (words) => atOnce(() => void found.push(words))));
  const decoded = found.map((words) => words.map((word) => Buffer.from(word, 'latin1').toString()));
  assert.deepEqual(
    decoded,
    JSON.parse(text).map((words: unknown[]) => words.map(String)),
  );
});

test('the JSON of replies does not depend on their chunks', () => {
  const bytes = Buffer.from('*6\r\n$7\r\nä\r\n水\r\n*0\r\n*2\r\n:-1\r\n*-1\r\n+OK\r\n-ERR ä\r\n$0\r\n\r\n+OK\r\n');
  for (const isBase64 of [false, true])
    for (let size = 1; size <= bytes.length; size++) {
      const format = new JsonFormat({ count: 2, rejections: new Map() }, true, isBase64);
      const scanner = new ReplyScanner(format);
      for (let at = 0; at < bytes.length; at += size) scanner.push(bytes.subarray(at, at + size));
      const [text, ok] = ['ä\r\n水', 'OK'].map((one) => Buffer.from(one).toString(isBase64 ? 'base64' : 'utf8'));
      const result = [text, [], [-1, null], ok, { error: 'ERR ä' }, ''];
      assert.deepEqual(JSON.parse(format.text), [{ result }, { result: 'OK' }]);
    }
});

test('a long pipeline runs in order, and a large answer is complete', async () => {
  const results = JSON.parse((await ask('/pipeline', Array(20_000).fill(['INCR', 'many']))).slice(4));
  assert.deepEqual(
    results,
    Array.from({ length: 20_000 }, (_, at) => ({ result: at + 1 })),
  );
  const value = 'ä"'.repeat(500_000);
  await ask('', ['SET', 'large', value]);
  const large = JSON.parse((await ask('/pipeline', Array(3).fill(['GET', 'large']))).slice(4));
  assert.deepEqual(large, Array(3).fill({ result: value }));
});

test('the commands of a client that does not read are held, and its connection ends with it', async () => {
  await ask('/set/large', 'x'.repeat(1_000_000));
  const response = await begin('/pipeline', [...Array(3_000).fill(['GET', 'large']), ['SET', 'last', 1]]);
  await eventually('replies wait', async () => / obl=\d{6,}/.test(await ask('/client/list')));
  assert.equal(await ask('/exists/last'), '200 {"result":0}');
  response.destroy();
  await eventually('it has gone', async () => (await clients()) === 0);
});

test('requests of one connection run in order, although they are GETs', async () => {
  const socket = connect(open.port, open.host);
  const get = (path: string, more = ''): string => `GET /-/redis${path} HTTP/1.1\r\nHost: localhost\r\n${more}\r\n`;
  // The first request moves the connection to `node:http`, and takes longer than the second.
  const slow = `${get('/5/set/order', 'Transfer-Encoding: chunked\r\n')}1\r\n1\r\n0\r\n\r\n`;
  socket.write(slow + get('/5/get/order', 'Connection: close\r\n'));
  assert.match(Buffer.concat(await socket.toArray()).toString(), /"result":"OK".*"result":"1"/s);
});

test('a subscription sends events until its client goes, and a message cannot forge another', async () => {
  const response = await begin('/subscribe/a/b');
  assert.match(response.headers['content-type']!, /^text\/event-stream/);
  let text = '';
  response.on('data', (part) => (text += part));
  await ask('/publish/b', 'one\n\nmessage,a,forged\r two');
  await eventually('it has arrived', () => text.includes('two'));
  const message = 'data: message,b,one\ndata:\ndata:message,a,forged\ndata:  two\n\n';
  assert.equal(text, `data: subscribe,a,1\n\ndata: subscribe,b,2\n\n${message}`);
  response.socket.end();
  await once(response, 'end');
  assert.ok(!text.includes('\n:\n'), 'it has not lasted until a keep-alive comment');
  assert.equal(await clients(), 0);
  assert.match(await ask('/subscribe'), /^400 .*wrong number of arguments/);
  const monitor = await begin('/monitor');
  await ask('/get/watched');
  await ask('/client/kill/type/normal');
  assert.match(await textOf(monitor), /^data: "OK"\n\ndata: [\d.]+ \[0 127.0.0.1:\d+\] "get" "watched"/);
});

test('a token is a header or a parameter', async () => {
  const to = locked;
  assert.match(await ask('/ping', undefined, { to }), /^401 {"error":/);
  assert.match(await ask('/ping?_token=wrong', undefined, { to }), /^401 /);
  assert.equal(await ask('/echo/a?_token=secret', undefined, { to }), '200 {"result":"a"}');
  assert.equal(await ask('', ['PING'], { to, headers: { authorization: 'Bearer secret' } }), '200 {"result":"PONG"}');
});

test('foreign web pages can run no command, not even by a link', async () => {
  const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' };
  const foreign = { origin: 'http://page.example' };
  for (const headers of [link, { 'user-agent': 'Mozilla/5.0' }, foreign, { host: 'page.example' }])
    assert.match(await ask('/set/foreign/1', undefined, { headers }), /^403 /, JSON.stringify(headers));
  assert.match(await ask('', ['SET', 'foreign', 1], { headers: foreign }), /^403 /);
  const own = { origin: `http://${open.host}:${open.port}`, 'user-agent': 'Mozilla/5.0' };
  assert.equal(await ask('', ['EXISTS', 'foreign'], { headers: own }), '200 {"result":0}');
  const named = { host: 'cache.example', authorization: 'Bearer secret' };
  assert.match(await ask('', ['PING'], { to: locked, headers: { ...named, origin: 'https://cache.example' } }), /^200/);
  assert.match(await ask('', ['PING'], { to: locked, headers: { ...named, ...foreign } }), /^403/);
});

test('a large value becomes JSON in parts, and the next part waits until the client has read', async () => {
  const socket = new InnerSocket({ address: undefined, port: undefined }, new ClientResources());
  const sizes: number[] = [];
  let read = (): void => {};
  socket.onReplies = ({ length }) =>
    sizes.push(length) === 1 ? new Promise<void>((done) => (read = done)) : undefined;
  const written = new Promise((done) => socket.write(Buffer.alloc(8 * 2 ** 20), done));
  await eventually('the first part', () => sizes.length > 0);
  assert.deepEqual(sizes, [2 ** 20]);
  read();
  await written;
  assert.deepEqual(sizes, Array(8).fill(2 ** 20));
  socket.destroy();
});

test('events do not depend on the chunks of a message or of a long line of MONITOR', () => {
  const [message, line] = ['a\r\n b\r\r\n\n  c\r', 'x'.repeat(3_000)];
  const replies = Buffer.from(
    `*3\r\n$7\r\nmessage\r\n$1\r\n\r\r\n$${message.length}\r\n${message}\r\n+${line}\r\n+OK\r\n`,
  );
  const expected = `data: message,\ndata:,a\ndata:  b\ndata:\ndata:\ndata:   c\ndata:\n\ndata: ${line}\n\ndata: "OK"\n\n`;
  for (const size of [1, 2, 3, 7, 1_100, replies.length - 7, replies.length - 6, replies.length]) {
    const format = new EventFormat();
    const scanner = new ReplyScanner(format);
    for (let at = 0; at < replies.length; at += size) scanner.push(replies.subarray(at, at + size));
    assert.equal(format.text, expected, `chunks of ${size}`);
  }
});

test('escapes mean what they do in JSON, and bytes that are not UTF-8 stay beside them', () => {
  const read = (word: string): string | undefined => {
    const found: string[] = [];
    for (const _ of readCommands(Buffer.from(`["${word}"]`, 'latin1'), false, (words) =>
      atOnce(() => void found.push(...words)),
    ));
    return found[0];
  };
  for (const word of [
    String.raw`\"\\\/\b\f\n\r\t`,
    String.raw`\u0000\u007F\u00e9\u07ff\u20AC\ud83d\ude00\ud83dx\ude00\ud83d\u0041`,
  ])
    assert.equal(read(`\xff${word}\xc3`), `\xff${Buffer.from(JSON.parse(`"${word}"`)).toString('latin1')}\xc3`);
  for (const word of ['\\x', '\\u12', '\\u12g4', '\\\xff']) assert.throws(() => read(word), /valid escapes/, word);
});
