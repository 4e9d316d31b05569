import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { turn, until } from '#testing';
import { FakeCache, viewOf } from '../../test/fake-cache.ts';
import { Client, start } from '../../test/http.ts';

const seed = Number(process.env['HTTP_SEED'] ?? 1);
const random = new SeededRandom(seed);
const one = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
const often = (usual: string, rare: readonly string[]): string => (random.below(16) > 0 ? usual : one(rare));

const methods = ['HEAD', 'DELETE', 'PATCH'];
const keys = [...`b a/b:c@d!$&'()*+,;=~ / %61 a%2 - -/live -a a#b"<>\\^{|} \xe4`.split(' '), '', 'x'.repeat(600)];
const times = ['?ttl=5s', '?ttl=%35s', '?ttl=none', '?ttl=0', '?ttl=5s&ttl=6s'];
const queries = [...times, '?', '?a', '?add=1', '?touch=5s', '?consistency=local'];
const bodies = ['', 'v', '\r\n\r\n', '\xff\x00', 'GET /a HTTP/1.1\r\n\r\n', 'x'.repeat(99)];
const conditions = [
  'If-Match: *',
  'If-None-Match: *',
  'if-match: "1"',
  'Idempotency-Key: "a"',
  'Origin: http://h',
  'Content-Range: bytes 0-1/2',
];
const types = ['Content-Type: text/plain', 'content-type: my/own', 'CONTENT-TYPE:', `Content-Type: ${'x'.repeat(256)}`];
const others = [
  'X-Content-Length: 3',
  'Connection: close',
  'TE: trailers',
  'Cookie: \xe4',
  'Host: h',
  'X:  a  b ',
  'X: a\tb',
];

let more = '';

/** A random request; mostly a plain one with the headers of the last one. */
function request(): string {
  const method = often(one(['POST', 'PUT', 'GET']), methods);
  const body = method.startsWith('P') ? often(one(bodies), ['x'.repeat(1_001)]) : '';
  const length = `${often('Content-Length: ', ['content-length:', 'CONTENT-LENGTH:\t', 'Content-Length: 0'])}${body.length}`;
  const headers = ['Host: h', ...(method.startsWith('P') ? [length] : []), 'Accept: */*'];
  if (random.below(4) === 0) more = random.below(2) === 0 ? '' : one([...conditions, ...types, ...others]);
  if (more !== '') headers.splice(1, 0, more);
  return `${method} /${often('a', keys)}${often('', queries)} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n${body}`;
}

/** Removes the date and the connection headers. The two parsers also order headers differently. */
function normal(text: string): string {
  const [head = '', ...body] = text.split('\r\n\r\n');
  const lines = head.split('\r\n').map((line) => line.replace(/^[^:]+:/, (name) => name.toLowerCase()));
  return [...lines.filter((line) => !/^(?:date|connection|keep-alive):/.test(line)).sort(), ...body].join('\n');
}

test(`requests on one connection have the same effects and answers as on separate ones (seed ${seed})`, async () => {
  const cache = new FakeCache();
  const kept = await start({ handler: cache, views: () => viewOf(cache) });
  const fresh = await start();
  let client = new Client(kept.port);
  for (let round = 0; round < 400; round++) {
    const asked = request();
    if (random.below(20) === 0 || /^connection: close/im.test(client.text)) client = new Client(kept.port);
    client.text = '';
    const cut = random.below(4) === 0 ? random.below(asked.length) : 0;
    if (cut > 0) {
      client.send(asked.slice(0, cut));
      await turn(1);
    }
    client.send(asked.slice(cut));
    const alone = new Client(fresh.port).send(asked);
    alone.socket.end();
    await once(alone.socket, 'close');
    const about = `${round}: ${JSON.stringify(asked.slice(0, 300))}`;
    const expected = normal(alone.text);
    await until(`the answer to ${about}`, () => normal(client.text).length >= expected.length);
    assert.equal(normal(client.text), expected, about);
    assert.deepEqual(structuredClone(cache.commands.splice(0)), structuredClone(fresh.cache.commands.splice(0)), about);
  }
  assert.deepEqual(cache.values, fresh.cache.values);
});
