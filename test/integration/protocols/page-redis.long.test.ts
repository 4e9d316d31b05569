/** The parts of the page that send Redis commands. */
import assert from 'node:assert/strict';
import { stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import type { Page } from 'playwright-core';
import { eventually, temporaryDirectory } from '#testing';
import { holds, open, screens, shots, shows, skip } from '../support/browser.ts';
import { Cluster, http, Node } from '../support/harness.ts';

const options = { skip, timeout: 120_000 };
const markup = '<img src=x onerror=alert(1)>';
let cluster: Cluster;
let redis: Redis;

before(async () => {
  if (skip) return;
  cluster = await Cluster.start(2, ['--resp']);
  redis = new Redis(cluster.nodes[0]!.rpcPort, '127.0.0.1');
});

after(async () => {
  redis?.disconnect();
  await cluster?.destroy();
});

async function visit(context: TestContext, port = cluster.nodes[0]!.rpcPort, screen = screens[0]![1]) {
  const opened = await open(context, screen);
  await opened.page.goto(`http://127.0.0.1:${port}/-/`);
  return opened;
}

async function enter(page: Page, field: string, text: string): Promise<void> {
  await page.fill(field, text);
  await page.press(field, 'Enter');
}

async function run(page: Page, line: string, expected: RegExp): Promise<void> {
  const lines = await page.locator('#console pre').count();
  await enter(page, '#command', line);
  await holds(page, `document.querySelectorAll('#console pre').length === ${lines + 2}`);
  await shows(page, '#console pre', expected);
}

test('reads of collections count as reads, and HTTP shows the entries of a stream', options, async () => {
  const get = async (path: string) => JSON.parse((await http(cluster.nodes[0]!.rpcPort, 'GET', path)).text);
  for (const id of ['1-1', '18446744073709551615-2']) await redis.xadd('plain', id, 'item', 'ä');
  await redis.xgroup('CREATE', 'plain', 'group', 0);
  await redis.xreadgroup('GROUP', 'group', 'one', 'STREAMS', 'plain', '>');
  const { totals } = await get('/-/overview');
  await Promise.all([redis.hgetall('none'), redis.xlen('plain'), redis.ping(), redis.sadd('members', 'a')]);
  const { reads, writes } = (await get('/-/overview')).totals;
  assert.deepEqual([reads - totals.reads, writes - totals.writes], [2, 1]);
  assert.equal((await get('/-/keys?prefix=plain')).keys[0].items, 2);
  assert.deepEqual(
    await get('/plain'),
    ['1-1', '18446744073709551615-2'].map((id) => ({ id, fields: { item: 'ä' } })),
  );
});

test('keys are found by database and pattern, and collections are tables in pages', options, async (context) => {
  const fill = redis.pipeline().select(3).set('shop:other', 'in three').select(0);
  const binary = Buffer.from('shop:\xff"\\u', 'latin1');
  fill.hset(`shop:${markup}`, markup, markup).set(binary, 'found by bytes', 'EX', 7_000);
  for (let i = 1; i <= 120; i++)
    fill
      .xadd('shop:orders', `${i}-0`, 'item', markup)
      .zadd('shop:scores', i / 2, `m${i}`)
      .rpush('shop:jobs', `j${i}`);
  for (let i = 0; i < 700; i++) fill.sadd('shop:members', `m${i}`).set(`many:${i}`, 'x');
  fill
    .xgroup('CREATE', 'shop:orders', markup, 0)
    .xreadgroup('GROUP', markup, 'a', 'COUNT', 7, 'STREAMS', 'shop:orders', '>');
  await fill.exec();
  const { page, faults } = await visit(context);
  const choose = async (key: string, expected: RegExp): Promise<void> => {
    await page.locator('#keys li button', { hasText: key }).click();
    await shows(page, '#keys .value', expected);
  };
  const turn = async (to: string, expected: RegExp): Promise<void> => {
    await page.click(`#keys button[value=${to}]`);
    await shows(page, '#keys .value', expected);
  };
  await enter(page, '#pattern', 'shop:');
  await shows(page, '#keys [role=status]', /^6 keys$/);
  await shows(page, '#keys ul', /shop:orders\s+stream · 120\s+[\d.]+ KiB.*\\xff"\\u\s+1 h 5\d min left\s+\d+ B/s);
  await choose('\\xff', /found by bytes/);
  await choose(markup, /hash · 1 field.*<img[^\t]*>\t<img/s);
  await choose('orders', /120 entries · 1 group.*>\t1\t7\t113\t7-0.*\n120-0\titem <img.*\n71-0\t/s);
  await turn('Next', /Fields\n70-0\t.*page 2/s);
  await turn('Next', /Fields\n20-0\t.*\n1-0\t.*page 3/s);
  assert.ok(await page.isDisabled('#keys button[value=Next]'));
  await turn('Previous', /Fields\n70-0\t/);
  assert.equal(await page.locator('main img').count(), 0);
  await choose('scores', /\n0\tm1\t0.5\n/);
  await turn('Next', /Score\n50\tm51\t25.5\n/);
  await choose('jobs', /list · 120 elements.*\n49\tj50\s+page 1/s);
  await choose('members', /set · 700 members/);
  await turn('Next', /\nm\d+\n.*page 2/s);
  await enter(page, '#pattern', '*:[jo]??[se]*');
  await shows(page, '#keys [role=status]', /^2 keys$/);
  await enter(page, '#pattern', 'many:');
  await shows(page, '#keys [role=status]', /so far$/);
  await page.click('#keys .found + .more');
  await shows(page, '#keys [role=status]', /^700 keys$/);
  await page.fill('#pattern', '');
  await page.selectOption('#database', { label: 'Database 3 (1)' });
  await choose('shop:other', /in three/);
  assert.deepEqual(faults, []);
});

test(
  'a link leads to the keys, which have a filter by type and formatted JSON, and are not counted',
  options,
  async (context) => {
    const json = '{"id":12345678901234567890,"tags":["a, \\"b\\": {c}",{ }],"__proto__":null}';
    await redis.set('typed:json', json);
    await redis.hset('typed:hash', 'field', 'value');
    const { rpcPort } = cluster.nodes[0]!;
    const counts = async (): Promise<unknown> => {
      const { totals, hits, misses } = JSON.parse((await http(rpcPort, 'GET', '/-/overview')).text);
      return [totals.reads, totals.writes, hits + misses];
    };
    const before = await counts();
    const { page, faults } = await visit(context);
    await page.click('#sections a[href="#keys"]');
    await holds(page, `document.activeElement.id === 'pattern'`);
    await enter(page, '#pattern', 'typed:');
    await shows(page, '#keys [role=status]', /^2 keys$/);
    await page.selectOption('#type', 'string');
    await shows(page, '#keys [role=status]', /^1 key$/);
    await page.click('#keys li button');
    await shows(page, '#keys .value', /JSON, formatted/);
    const lines = [
      '{',
      '  "id": 12345678901234567890,',
      '  "tags": [',
      '    "a, \\"b\\": {c}",',
      '    {}',
      '  ],',
      '  "__proto__": null',
      '}',
    ];
    assert.equal(await page.locator('#keys pre').textContent(), lines.join('\n'));
    assert.deepEqual(await counts(), before);
    await run(page, 'GET typed:json', /tags/);
    assert.notDeepEqual(await counts(), before);
    await page.goto('about:blank');
    await page.goto(`http://127.0.0.1:${rpcPort}/-/#keys`);
    await holds(page, `document.activeElement.id === 'pattern'`);
    if (shots) await page.screenshot({ path: join(shots, 'keys.png'), fullPage: true });
    assert.deepEqual(faults, []);
  },
);

test('the page shows the clients of other nodes, what they wait for, and the errors', options, async (context) => {
  const worker = new Redis(cluster.nodes[1]!.rpcPort, '127.0.0.1', { connectionName: '<b>worker' });
  context.after(() => worker.disconnect());
  worker.blpop('mail, ä', markup, 0).catch(() => {});
  await eventually('it waits', async () => /waits-for=m/.test(String(await redis.client('LIST'))));
  await assert.rejects(redis.call('NOSUCH'));
  const { page, faults } = await visit(context, undefined, screens[2]![1]);
  await page.click('#errors-link');
  await shows(page, '#errors', /\n1\s+Redis\s+unknown-command\s+A client sent/);
  await page.locator('#clients').scrollIntoViewIfNeeded();
  await shows(
    page,
    '#clients',
    /2 on the nodes that responded · 1 waiting.*<b>worker\twaiting for mail, ä, <img.*\tnode2\t.*BLPOP/s,
  );
  assert.equal(await page.locator('#clients img, #clients b').count(), 0);
  assert.ok((await page.evaluate<number>('document.documentElement.scrollWidth')) <= 375);
  if (shots) await page.screenshot({ path: join(shots, 'clients.png'), fullPage: true });
  assert.deepEqual(faults, []);
});

test('the console runs commands in the chosen database, and asks before FLUSHALL', options, async (context) => {
  const { page, faults } = await visit(context);
  await run(page, `rpush typed "a b\\xff" 'voilà' à "${markup}"`, /^\(integer\) 4$/);
  assert.deepEqual(await redis.lindexBuffer('typed', 0), Buffer.from('a b\xff', 'latin1'));
  await run(page, 'LRANGE typed 0 -1', /^1\) a b\\xff\n2\) voilà\n3\) à\n4\) <img/);
  await run(page, 'INCRBY big 9007199254740993', /9007199254740993$/);
  await run(page, 'GET typed', /^WRONGTYPE/);
  await run(page, 'GET "open', /Unbalanced quotes/);
  await run(page, 'BLPOP none 0', /it blocks/);
  await run(page, 'multi', /^Each command runs on its own connection/);
  await run(page, 'AUTH x', /sign out/);
  await run(page, 'SELECT 5', /^OK$/);
  await run(page, 'EXISTS typed', /0$/);
  await page.press('#command', 'ArrowUp');
  assert.equal(await page.inputValue('#command'), 'EXISTS typed');
  assert.equal(await page.locator('main img').count(), 0);
  page.once('dialog', (dialog) => void dialog.dismiss());
  await run(page, 'flushall', /^Not sent/);
  assert.equal(await redis.exists('typed'), 1);
  page.once('dialog', (dialog) => void dialog.accept());
  await run(page, '"FLUSHALL" SYNC', /^OK$/);
  assert.equal(await redis.exists('typed'), 0);
  assert.deepEqual(faults, []);
});

test('the page opens at a section, and its lists follow the console', options, async (context) => {
  const single = await Cluster.start(1, ['--resp']);
  context.after(() => single.destroy());
  const node = single.nodes[0]!;
  for (let key = 0; key < 120; key++) await node.set(`group${key % 12}:${key}`, 'v');
  await node.set('%ff%01:a', 'binary');
  const { page } = await open(context, { viewport: { width: 375, height: 600 } });
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/#keys`);
  await shows(page, '#keys .head', /121 keys · as of/);
  await page.click('#prefixes button:text("Refresh")');
  await shows(page, '#prefixes .head', /121 keys, counted exactly · as of/);
  await page.click('#sections a[href="#console"]');
  await shows(page, '#clients', /on the nodes that responded/);
  const isOnScreen = (selector: string) =>
    holds(
      page,
      `(({ top, bottom }) => top >= 0 && bottom <= 601)(document.querySelector('${selector}').getBoundingClientRect())`,
    );
  await isOnScreen('#command');
  await page
    .locator('#keys li button')
    .first()
    .evaluate((button) => button.scrollIntoView({ block: 'end' }));
  await page.locator('#keys li button').first().click();
  await shows(page, '#keys .value', /group0:0/);
  await isOnScreen('#keys h3');
  await enter(page, '#pattern', '\\xff\\x01');
  await shows(page, '#keys ul', /^\\xff\\x01:a/);
  assert.doesNotMatch(await page.innerText('#slow'), /resp/);
  page.once('dialog', (dialog) => void dialog.accept());
  await run(page, 'FLUSHALL', /^OK$/);
  await shows(page, '#keys [role=status]', /^0 keys$/);
  await page.click('#sections a[href="#prefixes"]');
  await shows(page, '#prefixes [role=status]', /^0 keys/);
  await node.kill();
  await run(page, 'PING', /^The node did not respond/);
});

test('a console command keeps the open value, and shows its change', options, async (context) => {
  await redis.set('open:key', 'before');
  const { page, faults } = await visit(context);
  await enter(page, '#pattern', 'open:');
  await page.locator('#keys li button', { hasText: 'open:key' }).click();
  await shows(page, '#keys .value', /before/);
  await run(page, 'SET open:key after', /^OK$/);
  await shows(page, '#keys .value', /after/);
  await shows(page, '#keys [aria-current]', /^open:key$/);
  assert.deepEqual(faults, []);
});

test('a console command keeps the page of a stream, and its reply leaves the input in view', options, async (t) => {
  const fill = redis.pipeline();
  for (let i = 1; i <= 120; i++) fill.xadd('paged', `${i}-0`, 'item', i);
  await fill.exec();
  const { page, faults } = await visit(t, undefined, { viewport: { width: 1280, height: 800 } });
  await enter(page, '#pattern', 'paged');
  await page.click('#keys li button');
  await page.click('#keys button[value=Next]');
  await shows(page, '#keys .value', /Fields\n70-0\t.*page 2/s);
  await page.click('#sections a[href="#console"]');
  await run(page, 'XRANGE paged - +', /^ *1\) 1\) 1-0/);
  await holds(page, `document.querySelector('#command').getBoundingClientRect().bottom <= innerHeight + 1`);
  await run(page, 'XDEL paged 69-0', /1$/);
  await shows(page, '#keys .value', /Fields\n70-0\t[^\n]*\n68-0\t.*page 2/s);
  await run(page, 'XTRIM paged MAXLEN 3', /\d$/);
  await shows(page, '#keys .value', /Fields\n120-0\t/);
  assert.deepEqual(faults, []);
});

test('the list of keys is one tab stop, in which the arrow keys move', options, async (context) => {
  for (const name of ['a', 'b', 'c']) await redis.hset(`tab:${name}`, 'field', name);
  const { page } = await visit(context);
  await enter(page, '#pattern', 'tab:');
  await shows(page, '#keys [role=status]', /^3 keys$/);
  for (const key of ['Tab', 'Tab', 'ArrowDown', 'Enter']) await page.keyboard.press(key);
  await shows(page, '#keys h3', /^tab:b$/);
  await page.keyboard.press('Tab');
  await holds(page, `document.activeElement.closest('#keys .value') !== null`);
});

test('the page is not a busy caller, and a revoked token leaves nothing for the next one', options, async (context) => {
  const file = join(temporaryDirectory('dcache-page-token-'), 'tokens');
  await writeFile(file, 'may-read-and-write-1\nread may-only-read-key-2\n');
  const node = (await Node.create('locked', ['--resp', '--auth-token-file', file])).start('--bootstrap');
  context.after(() => node.kill());
  await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
  const { page } = await visit(context, node.rpcPort);
  await enter(page, '#token', 'may-read-and-write-1');
  await page.click('#sections a[href="#clients"]');
  await shows(page, '#clients', /on the nodes that responded/);
  await run(page, 'NOSUCH secret-argument', /unknown command/);
  // The only request is the unknown command. Its 38 bytes are all that was received.
  await shows(page, '#addresses', /Sent\n127\.0\.0\.1\tline-1\tresp\t1\t1\t–\t38 B\t\d+ B\s*$/);
  await writeFile(file, 'another-administrator-3\nread may-only-read-key-2\n');
  node.signal('SIGHUP');
  await shows(page, '#state', /^Locked$/);
  await shows(page, '#login-error', /not valid/);
  assert.doesNotMatch(await page.content(), /secret-argument/);
  await enter(page, '#token', 'may-only-read-key-2');
  await shows(page, '#state', /^Healthy$/);
  await page.press('#command', 'ArrowUp');
  assert.equal(await page.inputValue('#command'), '');
});

test('the console has the rights of the token', options, async (context) => {
  const folder = temporaryDirectory('dcache-page-token-');
  await writeFile(join(folder, 'tokens'), 'may-read-and-write-1\nread may-only-read-key-2\n');
  const flags = ['--resp', '--auth-token-file', join(folder, 'tokens')];
  const node = (await Node.create('locked', flags)).start('--bootstrap');
  context.after(() => node.kill());
  await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
  const { page } = await visit(context, node.rpcPort);
  await enter(page, '#token', 'may-only-read-key-2');
  await run(page, 'GET a', /^\(nil\)$/);
  await run(page, 'SET a 1', /^NOPERM/);
  await shows(page, '#keys [role=status]', /^0 keys$/);
  await shows(page, '#clients', /on the nodes that responded/);
});

test('a healthy node with a million keys shows what fills its memory, and whole values', {
  skip,
  timeout: 600_000,
}, async (context) => {
  const single = await Cluster.start(1, ['--resp']);
  const client = new Redis(single.nodes[0]!.rpcPort, '127.0.0.1');
  context.after(() => {
    client.disconnect();
    return single.destroy();
  });
  const json = JSON.stringify({ text: 'x'.repeat(50_000), last: markup });
  await client.set('cart[items]', json);
  await client.hset('job', 'data', json);
  await assert.rejects(client.call('CLIENT', 'MAINT_NOTIFICATIONS', 'ON'));
  await assert.rejects(client.evalsha('0'.repeat(40), 0));
  for (let batch = 0; batch < 1_000; batch++) {
    const prefix = batch % 4 === 0 ? 'sess:' : 'bull:mail:';
    await client.mset(Array.from({ length: 1_000 }, (_, index) => [`${prefix}${batch}-${index}`, 'v']).flat());
  }
  await client.set(`${markup}:report`, Buffer.alloc(8_000_000, 'r'));

  const { page, faults } = await visit(context, single.nodes[0]!.rpcPort);
  await page.click('#sections a[href="#prefixes"]');
  await shows(
    page,
    '#prefixes',
    /sample of 50,\d+ of 1,000,003 keys.*bull:mail:\*\t≈ 7[45]\d,.*sess:\*\t≈ 2[45]\d,.*<img.*≈ 7.6 MiB/s,
  );
  await shows(page, '#leader', /^1 member,/);
  await page.click('#prefixes button:has-text("sess:")');
  await shows(page, '#keys', /partial results.*sess:\d/s);
  const choose = async (key: string): Promise<void> => {
    await enter(page, '#pattern', key);
    await page.locator('#keys li button', { hasText: key }).click();
  };
  for (const key of ['cart[items]', 'job']) {
    await choose(key);
    await page.click('#keys button:has-text("Show all")');
    await shows(page, '#keys pre', /x",\n {2}"last": "<img.*"\n}$/);
  }
  if (shots) await page.screenshot({ path: join(shots, 'prefixes.png'), fullPage: true });
  await choose(`${markup}:report`);
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.click('#keys button:has-text("Download")'),
  ]);
  assert.equal((await stat(await download.path())).size, 8_000_000);
  assert.ok(await page.isHidden('#errors'));
  assert.deepEqual(faults, []);
});
