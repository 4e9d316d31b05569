import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { eventually, freePort } from '#testing';
import { http, Node, run } from '../support/harness.ts';

test('the bcache example in the README runs without a warning', async () => {
  const text = await readFile(new URL('../../../README.md', import.meta.url), 'utf8');
  const example = /```js\n(import \{ createCache \}[\s\S]*?)```/.exec(text)?.[1] ?? '';
  assert.ok(example.includes("from 'dcache/bcache'"));
  assert.ok(example.includes('12345-12360'));
  const port = await freePort({ count: 2 });
  const file = fileURLToPath(new URL(`./readme-bcache-${process.pid}.mjs`, import.meta.url));
  await writeFile(file, example.replace('12345-12360', `${port}-${port + 1}`));
  try {
    const { code, stdout, stderr } = await run(process.execPath, [file]);
    assert.equal(stderr, '');
    assert.deepEqual({ code, stdout }, { code: 0, stdout: "{ name: 'Ada' }\na slow report\n" });
  } finally {
    await rm(file);
  }
});

test('headers that are ignored according to docs/http.md do not change a request', async () => {
  const node = (await Node.create('headers')).start('--bootstrap');
  const write = (body: string, headers: Record<string, string>) =>
    http(node.rpcPort, 'PUT', '/k', { body, headers }).then(({ status }) => status);
  const past = 'Sun, 06 Nov 1994 08:49:37 GMT';
  try {
    await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
    assert.equal(await write('first value', { 'if-unmodified-since': past }), 200);
    assert.equal(await write('value', { 'content-encoding': 'Identity' }), 200);
    assert.equal(await write('compressed', { 'content-encoding': 'gzip' }), 415);
    assert.equal(await write('va', { 'content-range': 'bytes 0-1/5' }), 400, 'a part is no value');
    const read = await http(node.rpcPort, 'GET', '/k', {
      headers: { range: 'bytes=0-1,3-4', 'if-modified-since': new Date(Date.now() + 86_400_000).toUTCString() },
    });
    assert.deepEqual([read.status, read.text, read.headers['content-encoding']], [200, 'value', undefined]);
  } finally {
    await node.kill();
  }
});

/** Returns the members of an interface or a string union in a source file. */
async function declaredIn(source: string, name: string, member: RegExp): Promise<string[]> {
  const text = await readFile(new URL(`../../../src/${source}`, import.meta.url), 'utf8');
  const body = new RegExp(`interface ${name}\\b[\\s\\S]*?\\n}|type ${name}\\b[\\s\\S]*?;\\n`).exec(text)?.[0] ?? '';
  return [...body.matchAll(member)].map(([, found]) => found!);
}

test('the manual of bcache lists every option, event and error code', async () => {
  const pages = ['reference', 'fills', 'events-and-errors'].map((page) =>
    readFile(new URL(`../../../docs/bcache/${page}.md`, import.meta.url), 'utf8'),
  );
  const manual = (await Promise.all(pages)).join();
  const options = [
    ...(await declaredIn('bcache/options.ts', 'CacheOptions', /readonly (\w+)\?:/g)),
    ...(await declaredIn('bcache/net/options.ts', 'NetworkOptions', /readonly (\w+)\?:/g)),
    ...(await declaredIn('bcache/fill/options.ts', 'SetOptions', /readonly (\w+)\?:/g)),
    ...(await declaredIn('bcache/fill/options.ts', 'FillOptions', /readonly (\w+)\?:/g)),
  ];
  const events = await declaredIn('bcache/events/events.ts', 'CacheEvents', /^ {2}'?([\w-]+)'?: \[/gm);
  const codes = await declaredIn('bcache/errors.ts', 'CacheErrorCode', /\| '([\w-]+)'/g);
  assert.ok(options.length > 30 && events.length > 12 && codes.length > 14, `${options} ${events} ${codes}`);
  for (const name of [...options, ...events, ...codes]) assert.ok(manual.includes(`\`${name}\``), name);
});

for (const [source, name, pages] of [
  ['client/options/options.ts', 'ClientOptions', ['packages/client/README.md']],
  ['embedded/options.ts', 'EmbeddedOptions', ['docs/embedded.md', 'docs/backup.md']],
] as const)
  test(`the manual lists every field of ${name}`, async () => {
    const texts = await Promise.all(
      pages.map((page) => readFile(new URL(`../../../${page}`, import.meta.url), 'utf8')),
    );
    const options = await declaredIn(source, name, /^ {2}readonly (\w+)\?:/gm);
    assert.ok(options.length > 5, `${options}`);
    assert.deepEqual(
      options.filter((option) => !texts.join().includes(`\`${option}\``)),
      [],
    );
  });
