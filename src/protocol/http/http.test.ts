import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { fromUtf8, utf8 } from '#base';
import { checkReply } from '../check-reply.ts';
import { ReplyType } from '../command.ts';
import { DcacheError } from '../errors.ts';
import { defaultLimits } from '../limits.ts';
import { isInternalPath, parseHttpRequest } from './http.ts';
import { encodeKey } from './key.ts';

function keyOf(target: string): string {
  const request = parseHttpRequest('GET', target, {}, defaultLimits);
  assert.equal(request.kind, 'read');
  return request.kind === 'read' ? fromUtf8(request.key) : '';
}

function refuses(run: () => unknown, code: string, message: RegExp): void {
  assert.throws(run, (error: unknown) => {
    assert.ok(error instanceof DcacheError);
    assert.equal(error.code, code);
    assert.match(error.message, message);
    return true;
  });
}

test('the key is the path without its first slash, percent-decoded', () => {
  assert.equal(keyOf('/hello'), 'hello');
  assert.equal(keyOf('/a/b?consistency=local'), 'a/b');
  assert.equal(keyOf('/a%20b%2fc'), 'a b/c');
  assert.equal(keyOf('//a'), '/a');
  assert.equal(keyOf('/../x'), '../x');
  assert.equal(keyOf('/%C3%A9'), 'é');
  assert.equal(keyOf('/%2D/x'), '-/x');
});

test('every key of any bytes can be encoded in a path', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 20 }), (key) => {
      const path = `/${[...key].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')}`;
      const request = parseHttpRequest('DELETE', path, {}, defaultLimits);
      assert.deepEqual(request.kind === 'delete' && [...request.key], [...key]);
    }),
  );
});

test('an empty key, an invalid escape and a long key are refused with the limits', () => {
  refuses(() => parseHttpRequest('POST', '/', {}, defaultLimits), 'bad-argument', /1 to 65536 bytes/);
  refuses(() => parseHttpRequest('GET', '/', {}, defaultLimits), 'bad-argument', /contains no key.*\/-\//);
  refuses(() => parseHttpRequest('GET', '/a%4', {}, defaultLimits), 'bad-argument', /"%4"/);
  refuses(() => parseHttpRequest('GET', '/%zz', {}, defaultLimits), 'bad-argument', /%25/);
  refuses(() => parseHttpRequest('GET', `/${'k'.repeat(65_537)}`, {}, defaultLimits), 'too-large', /65537 bytes/);
  refuses(() => parseHttpRequest('PATCH', '/k', {}, defaultLimits), 'method-not-allowed', /GET, HEAD/);
  refuses(() => parseHttpRequest('GET', '*', {}, defaultLimits), 'bad-argument', /not a path/);
});

test("the server's own paths are detected before the path is decoded", () => {
  // An empty query is accepted.
  for (const target of ['/-/ready', '/-/ready?', '/-?', '/-/?&'])
    assert.equal(parseHttpRequest('GET', target, {}, defaultLimits).kind, 'internal');
  assert.equal(parseHttpRequest('GET', '/%2D/ready', {}, defaultLimits).kind, 'read');
  for (const target of ['/-', '/-/', '/-/live'])
    assert.equal(parseHttpRequest('GET', target, {}, defaultLimits).kind, 'internal', target);
  for (const target of ['/-', '/-?x', '/-/', '/-/live?x']) assert.equal(isInternalPath(target), true, target);
  for (const target of ['/-a', '/--/', '/', '/a/-/']) assert.equal(isInternalPath(target), false, target);
});

test('a ttl is a duration, a level is one of three, and other parameters are refused', () => {
  const write = parseHttpRequest('POST', '/k?ttl=1.5h', {}, defaultLimits);
  assert.equal(write.kind === 'write' && write.ttlMs, 5_400_000);
  const bare = parseHttpRequest('PUT', '/k?ttl=5', {}, defaultLimits);
  assert.equal(bare.kind === 'write' && bare.ttlMs, 5, 'a bare number counts milliseconds');
  const longest = parseHttpRequest('PUT', '/k?ttl=36500d', {}, defaultLimits);
  assert.equal(longest.kind === 'write' && longest.ttlMs, 36_500 * 86_400_000);
  for (const ttl of [
    '0',
    '0s',
    '0.0001ms',
    '-1s',
    '-5',
    '5y',
    '',
    '1e9',
    '5+5s',
    '+5s',
    '.5s',
    '0x5',
    'NaN',
    '36501d',
    '9999999999d',
    '9'.repeat(400),
  ])
    refuses(() => parseHttpRequest('PUT', `/k?ttl=${ttl}`, {}, defaultLimits), 'bad-argument', /^ttl must be /);
  refuses(() => parseHttpRequest('GET', '/k?consistency=strong', {}, defaultLimits), 'bad-argument', /linearizable/);
});

test('a page of the server refuses parameters with a message', () => {
  for (const method of ['GET', 'HEAD'])
    for (const path of ['/-', '/-/', '/-/ready', '/-/metrics', '/-/none'])
      assert.throws(() => parseHttpRequest(method, `${path}?verbose=1&y`, {}, defaultLimits), {
        code: 'bad-argument',
        message: `${path} accepts no parameters, got "verbose"`,
      });
  assert.throws(() => parseHttpRequest('GET', '/-/ready?=', {}, defaultLimits), { code: 'bad-argument' });
  // The method is invalid here, and the error must say so.
  assert.equal(parseHttpRequest('POST', '/-/ready?x=1', {}, defaultLimits).kind, 'internal');
});

test('a parameter that is unknown for the method or occurs twice is refused, with a list of the valid ones', () => {
  const refused: [method: string, query: string, message: RegExp][] = [
    [
      'POST',
      'tll=5s',
      /^POST has no parameter "tll"; valid parameters: ttl, add, touch \(encode a \? in the key as %3F\)$/,
    ],
    ['PUT', 'ttl=5s&x', /no parameter "x"; valid parameters: ttl /],
    ['PUT', 'TTL=5s', /no parameter "TTL"; valid parameters: ttl /],
    ['PUT', 'consistency=local', /no parameter "consistency"; valid parameters: ttl /],
    ['GET', 'ttl=5s', /no parameter "ttl"; valid parameters: consistency /],
    ['HEAD', 'ttl=5s', /no parameter "ttl"; valid parameters: consistency /],
    ['DELETE', 'consistency=local', /no parameter "consistency"; valid parameters: none /],
    ['DELETE', 'ttl=5s', /no parameter "ttl"; valid parameters: none /],
    ['GET', '__proto__=1', /no parameter "__proto__"/],
    ['GET', '=local', /no parameter ""/],
    ['GET', '?consistency=local', /no parameter "\?consistency"/],
    ['PUT', 'ttl=5s&ttl=6s', /^the parameter ttl must not be repeated$/],
    ['PUT', 'ttl=&ttl=5s', /^the parameter ttl must not be repeated$/],
    ['GET', 'consistency=local&consistency=local', /^the parameter consistency must not be repeated$/],
  ];
  for (const [method, query, message] of refused)
    refuses(() => parseHttpRequest(method, `/k?${query}`, {}, defaultLimits), 'bad-argument', message);
  for (const method of ['GET', 'PUT', 'DELETE']) {
    const request = parseHttpRequest(method, '/k?', {}, defaultLimits);
    assert.equal('key' in request && fromUtf8(request.key), 'k', 'nothing behind the ? is nothing');
  }
  assert.equal(keyOf('/k%3Ftll=5s'), 'k?tll=5s');
  refuses(() => parseHttpRequest('PATCH', '/k?x=1', {}, defaultLimits), 'method-not-allowed', /GET, HEAD/);
});

test('each reply gives a revision or the matching HTTP error', () => {
  assert.equal(checkReply({ type: ReplyType.ok, revision: 5 }), 5);
  refuses(() => checkReply({ type: ReplyType.notFound, revision: 0 }), 'not-found', /no such key/);
  refuses(() => checkReply({ type: ReplyType.preconditionFailed, revision: 3 }), 'precondition-failed', /is 3/);
  refuses(
    () => checkReply({ type: ReplyType.full, revision: 0 }),
    'full',
    /cannot evict any more keys; delete keys, or raise the limit with CONFIG SET maxmemory\. .*--eviction s3fifo/,
  );
});

test('a key in the query is that of the request, and all other parameters stay', () => {
  const parse = (method: string, target: string) => parseHttpRequest(method, target, {}, defaultLimits);
  const keyOf = (method: string, target: string): string =>
    fromUtf8((parse(method, target) as { key: Uint8Array }).key);
  assert.equal(keyOf('GET', '/?key=..'), '..');
  assert.equal(keyOf('DELETE', '/?key=a%2F..%2Fb'), 'a/../b');
  assert.equal(keyOf('PUT', '/?ttl=5s&key=a+b'), 'a b');
  assert.equal((parse('PUT', '/?ttl=5s&key=a') as { ttlMs: number }).ttlMs, 5_000);
  assert.throws(() => parse('GET', '/a?key=b'), /has no parameter "key"/);
  assert.throws(() => parse('GET', '/?key='), { code: 'bad-argument' });
});

test('with the address of a listed key, no client reaches another key', () => {
  for (const key of [
    '..',
    '.',
    'a/../b',
    '../a',
    'a/..',
    './a',
    'a/./b',
    '/../x',
    '-/../a',
    'a..b/c.',
    '?key=..',
    'a b',
    '/',
    '//',
    'é/..',
  ]) {
    const listed = encodeKey(utf8(key));
    // A browser and `fetch` remove dot segments here.
    const { pathname, search } = new URL(`http://localhost/${listed}`);
    const request = parseHttpRequest('DELETE', pathname + search, {}, defaultLimits) as { readonly key: Uint8Array };
    assert.equal(fromUtf8(request.key), key, listed);
    const many = parseHttpRequest('GET', `/-/values?key=${listed}`, {}, defaultLimits);
    assert.ok('keys' in many && many.keys.length === 1);
    assert.equal(fromUtf8(many.keys[0]!), key, listed);
  }
});

test("Turborepo's team is accepted on its own paths only, and is no part of the key", () => {
  for (const query of ['slug=shop', 'teamId=team_shop&slug=shop'])
    assert.equal(keyOf(`/ci/v8/artifacts/c12?${query}`), 'ci/v8/artifacts/c12');
  for (const target of ['/products?slug=shop', '/v8/artifacts/c12?slug=shop&tll=5s'])
    refuses(() => parseHttpRequest('PUT', target, {}, defaultLimits), 'bad-argument', /has no parameter/);
});
