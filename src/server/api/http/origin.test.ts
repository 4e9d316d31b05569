import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError } from '#protocol';
import { checkFetchSite, checkOrigin } from './origin.ts';

test('a request without an Origin does not come from a web page and is accepted', () => {
  checkOrigin(undefined, 'anything');
  checkOrigin(undefined, undefined);
});

test('a page from the server’s own address is accepted, by localhost or by an IP address', () => {
  checkOrigin('http://localhost:9200', 'localhost:9200');
  checkOrigin('http://127.0.0.1:9200', '127.0.0.1:9200');
  checkOrigin('http://[::1]:9200', '[::1]:9200');
  checkOrigin('http://10.0.0.7', '10.0.0.7');
});

test('foreign pages, pages whose name was pointed to this server, and invalid origins are refused', () => {
  for (const [origin, host] of [
    ['http://evil.example', '127.0.0.1:9200'],
    ['http://localhost:3000', 'localhost:9200'],
    ['http://evil.example:9200', 'evil.example:9200'],
    ['http://localhost.evil.example', 'localhost.evil.example'],
    ['null', '127.0.0.1:9200'],
    ['', '127.0.0.1:9200'],
    ['http://127.0.0.1:9200', undefined],
    ['http://127.0.0.1:9200@evil.example', '127.0.0.1:9200'],
  ] as const)
    assert.throws(
      () => checkOrigin(origin, host),
      (error: unknown) => {
        assert.ok(error instanceof DcacheError, `${origin} at ${host}`);
        assert.equal(error.code, 'forbidden');
        return true;
      },
    );
});

test('a request of a foreign page without an Origin is refused, unless a person follows a link', () => {
  const page = (site: string, mode: string, target: string) => ({
    'sec-fetch-site': site,
    'sec-fetch-mode': mode,
    'sec-fetch-dest': target,
  });
  for (const foreign of [
    page('cross-site', 'no-cors', 'script'),
    page('same-site', 'no-cors', 'image'),
    page('cross-site', 'navigate', 'iframe'),
    page('cross-site', 'no-cors', 'empty'),
    { 'sec-fetch-site': 'cross-site' },
  ])
    assert.throws(() => checkFetchSite(foreign), { code: 'forbidden' }, JSON.stringify(foreign));
  for (const own of [
    {},
    page('same-origin', 'cors', 'empty'),
    page('none', 'navigate', 'document'),
    page('cross-site', 'navigate', 'document'),
  ])
    checkFetchSite(own);
});

test('a very long Origin is shortened in the error message', () => {
  assert.throws(
    () => checkOrigin(`http://${'x'.repeat(60_000)}`, 'y'.repeat(60_000)),
    (error: Error) => error.message.length < 500,
  );
});
