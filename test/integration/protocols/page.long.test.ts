import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { eventually, FakeS3, s3Env, temporaryDirectory } from '#testing';
import { holds, open, screens, shots, shows, skip } from '../support/browser.ts';
import { Cluster, http, Node } from '../support/harness.ts';

/** How long the page runs before the screenshots, in milliseconds. */
const shotDelayMs = Number(process.env['PAGE_SCREENSHOT_DELAY_MS'] ?? 5_000);

let cluster: Cluster;

before(async () => {
  if (skip) return;
  cluster = await Cluster.start(3);
});

after(async () => {
  await cluster?.destroy();
});

/** Sends requests to all nodes until it is stopped. The rate is low, so that the browser gets enough processor time. */
function load(): () => Promise<void> {
  let isEnded = false;
  const run = async (): Promise<void> => {
    for (let i = 0; !isEnded; i++) {
      const node = cluster.nodes[i % 3]!;
      const rank = Math.floor(2 ** (((i * 7_919) % 1_000) / 100));
      if ((await node.get(`user:${rank}`)).status === 404 && rank < 900)
        await node.set(`user:${rank}`, 'x'.repeat(200 + rank));
      // Ensures that there are writes when all users exist.
      if (i % 20 === 0) await node.set('turn', String(i));
      // Screenshots show higher rates.
      if (!shots) await setTimeout(5);
    }
  };
  const running = run();
  return async () => {
    isEnded = true;
    await running;
  };
}

const text = (page: Page, id: string): Promise<string> => page.locator(`#${id}`).innerText();

test('the page shows members, current rates and the slowest requests, on every node and every kind of screen', {
  skip,
  timeout: 240_000,
}, async (context) => {
  const end = load();
  context.after(end);
  const pages = [];
  for (const [i, [name, options]] of screens.entries()) {
    const { page, faults } = await open(context, options);
    const node = cluster.nodes[i]!;
    await page.goto(`http://127.0.0.1:${node.rpcPort}${i === 0 ? '/-' : '/-/'}`);
    pages.push({ name, page, faults, node });
  }
  for (const { name, page, faults, node } of pages) {
    await holds(page, `document.getElementById('state').textContent === 'Healthy'`);
    assert.equal(await text(page, 'node'), node.name);
    assert.equal(await page.locator('#members li').count(), 3);
    assert.equal(await page.locator('#members .role.leader').count(), 1);
    assert.equal(await page.locator('#members .dot[data-state="good"]').count(), 3);
    await holds(page, `Number(document.getElementById('ops').textContent) > 0`);
    await holds(page, `/%$/.test(document.getElementById('ratio').textContent)`);
    await holds(page, `document.querySelectorAll('#ops-chart path.line').length === 2`);
    assert.ok((await page.locator('#slow tr').count()) > 1);
    const applied = await text(page, 'applied');
    await holds(page, `document.getElementById('applied').textContent !== ${JSON.stringify(applied)}`);
    const overflow = await page.evaluate('document.documentElement.scrollWidth - window.innerWidth');
    assert.ok((overflow as number) <= 0, `${name}: the page is ${overflow} pixels wider than the screen`);
    const columns = await page.evaluate(
      `new Set([...document.querySelectorAll('.card:not([hidden])')].map((card) => card.offsetLeft)).size`,
    );
    assert.equal(columns, name === 'phone' ? 1 : 2, name);
    assert.deepEqual(faults, [], name);
  }
  if (shots) {
    await pages[0]!.page.waitForTimeout(shotDelayMs);
    for (const { name, page } of pages) await page.screenshot({ path: join(shots, `${name}.png`), fullPage: true });
  }
});

test('the page shows whose disk is full, and that nothing can be written if too many are', {
  skip,
  timeout: 240_000,
}, async (context) => {
  for (const [name, options] of screens) {
    const { page, faults } = await open(context, options);
    let full: readonly number[] = [1];
    await page.route('**/-/overview', async (route) => {
      const answer = await route.fetch();
      const overview = (await answer.json()) as { members: object[]; status: { faultTolerance: object } };
      if (full.length > 1) Object.assign(overview.status.faultTolerance, { outage: 'no room', isOutOfSpace: true });
      overview.members = overview.members.map((member, i) => ({
        ...member,
        problem: full.includes(i) ? 'disk full' : undefined,
      }));
      await route.fulfill({ json: overview });
    });
    await page.goto(`http://127.0.0.1:${cluster.nodes[0]!.rpcPort}/-/`);
    await holds(page, `document.getElementById('state').textContent === '1 disk is full'`);
    assert.equal(await page.locator('#state').getAttribute('data-state'), 'warn');
    assert.equal(await page.locator('#members .problem').count(), 1);
    assert.match(await page.locator('#members li').nth(1).innerText(), /disk full/);
    const overflow = await page.evaluate('document.documentElement.scrollWidth - window.innerWidth');
    assert.ok((overflow as number) <= 0, `${name}: the page is ${overflow} pixels wider than the screen`);
    if (shots) await page.screenshot({ path: join(shots, `full-${name}.png`), fullPage: true });
    full = [0, 1];
    await holds(page, `document.getElementById('state').textContent === 'Out of disk space'`);
    assert.equal(await page.locator('#state').getAttribute('data-state'), 'bad');
    assert.equal(await page.locator('#members .problem').count(), 2);
    if (shots) await page.screenshot({ path: join(shots, `closed-${name}.png`), fullPage: true });
    assert.equal(await page.locator('#members .dot[data-state="bad"]').count(), 2);
    full = [];
    await holds(page, `document.getElementById('state').textContent === 'Healthy'`);
    assert.equal(await page.locator('#members .problem').count(), 0);
    assert.deepEqual(faults, [], name);
  }
});

test('the page shows how many failures the cluster survives, and is not healthy without a lost node', {
  skip,
}, async (context) => {
  const { page, faults } = await open(context, { viewport: { width: 1280, height: 900 } });
  await page.goto(`http://127.0.0.1:${cluster.nodes[0]!.rpcPort}/-/`);
  await holds(page, `document.getElementById('tolerance').textContent === 'The cluster can tolerate 1 more failure.'`);
  await page.route('**/-/overview', async (route) => {
    const overview = (await (await route.fetch()).json()) as { status: object };
    const faultTolerance = { toleratedFailures: 0, lostNodes: ['<b>node4'] };
    await route.fulfill({ json: { ...overview, status: { ...overview.status, faultTolerance } } });
  });
  await holds(page, `document.getElementById('state').textContent === '1 node lost'`);
  assert.match(await text(page, 'members'), /<b>node4\s+Lost/);
  assert.equal(await text(page, 'tolerance'), 'One more voter failure will make the cluster unavailable.');
  assert.deepEqual(faults, []);
});

test('the page shows warnings, an outage, and what to do without a leader', { skip }, async (context) => {
  const { page, faults } = await open(context, { viewport: { width: 1280, height: 900 } });
  const none = { toleratedFailures: 0, lostNodes: [] };
  let changes = {};
  await page.route('**/-/overview', async (route) => {
    const overview = (await (await route.fetch()).json()) as { status: object };
    await route.fulfill({ json: { ...overview, status: { ...overview.status, ...changes } } });
  });
  await page.goto(`http://127.0.0.1:${cluster.nodes[0]!.rpcPort}/-/`);
  for (const [status, state, problem] of [
    [{ faultTolerance: { ...none, warnings: ['<b>node2 hangs'] } }, '1 warning', /<b>node2 hangs/],
    [{ faultTolerance: { ...none, outage: 'check their disks' } }, 'Writes unavailable', /check their disks/],
    [{ leader: undefined }, 'No leader', /dcache-client --addr 127\.0\.0\.1:\d+ status/],
  ] as const) {
    changes = status;
    await holds(page, `document.getElementById('state').textContent === '${state}'`);
    assert.match(await text(page, state === '1 warning' ? 'problems' : 'outage'), problem);
  }
  await page.route('**/-/overview', async (route) => {
    const overview = (await (await route.fetch()).json()) as { status: object; members: object[] };
    const members = overview.members.map((member, at) => ({
      ...member,
      gossip: at === 0 ? 'alive' : 'failed',
      lagEntries: Date.now(),
    }));
    await route.fulfill({ json: { ...overview, members, status: { ...overview.status, leader: undefined } } });
  });
  await holds(
    page,
    `/quorum is lost.* 1 of 3 voters.* reads fail/.test(document.getElementById('outage').textContent)`,
  );
  assert.ok((await page.locator('#outage').boundingBox())!.y < 200);
  await page.locator('#members a').last().focus();
  const members = await text(page, 'members');
  await eventually('the list is updated', async () => (await text(page, 'members')) !== members);
  assert.equal(await page.locator('#members a:focus').count(), 1);
  assert.deepEqual(faults, []);
});

test('the page shows the period of the hit ratio, and does not call a removed member up to date', {
  skip,
  timeout: 120_000,
}, async (context) => {
  const { page, faults } = await open(context, { viewport: { width: 1280, height: 900 } });
  const seen = { hits: 0, misses: 0, gossip: 'alive', lagEntries: 0 };
  await page.clock.install();
  await page.route('**/-/overview', async (route) => {
    const answer = await route.fetch();
    const overview = (await answer.json()) as { members: object[]; status: object };
    const { hits, misses, gossip, lagEntries } = seen;
    const totals = { reads: hits + misses, writes: 0, hits, misses, seconds: 0 };
    const [first, second, ...rest] = overview.members as [object, object];
    const members = [{ ...first, isLeader: true }, { ...second, isLeader: false, gossip, lagEntries }, ...rest];
    await route.fulfill({ json: { ...overview, members, hits, misses, totals } });
  });
  await page.route('**/-/history', (route) => route.fulfill({ json: { samples: [] } }));
  await page.goto(`http://127.0.0.1:${cluster.nodes[0]!.rpcPort}/-/`);
  const ratio = (share: string, note: string) =>
    holds(
      page,
      `document.getElementById('ratio').textContent === '${share}' && document.getElementById('ratio-note').textContent === '${note}'`,
    );
  await ratio('–', 'no reads yet');
  const lag = page.locator('#members li').nth(1).locator('.lag');
  assert.equal(await lag.innerText(), 'up to date');
  Object.assign(seen, { gossip: 'failed' });
  await holds(page, `document.querySelectorAll('#members .dot[data-state="bad"]').length === 1`);
  assert.equal(await lag.count(), 0);
  Object.assign(seen, { lagEntries: 5 });
  await holds(page, `document.querySelectorAll('#members li')[1].textContent.includes('5 behind')`);

  Object.assign(seen, { hits: 30, misses: 10 });
  await page.reload();
  await ratio('75%', 'since the node started');
  Object.assign(seen, { hits: 40 });
  await ratio('100%', 'last minute');
  await page.clock.fastForward(120_000);
  await ratio('80%', 'since the node started');
  Object.assign(seen, { misses: 20 });
  await ratio('0%', 'last minute');
  await holds(page, `document.querySelector('#ratio-chart path.single')?.getAttribute('d').endsWith('h0')`);
  Object.assign(seen, { hits: 2_540 });
  await ratio('99.6%', 'last minute');
  assert.deepEqual(faults, []);
});

test('the page says when more memory would have helped', { skip, timeout: 120_000 }, async (context) => {
  const small = await Cluster.start(1, ['--max-bytes', '1mb']);
  context.after(() => small.destroy());
  const node = small.nodes[0]!;
  const { page, faults } = await open(context, screens[0]![1]);
  for (let key = 0; key < 30; key++) await node.set(`file:${key}`, 'x'.repeat(50_000));
  await node.get('never-written');
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  await holds(page, `/%$/.test(document.getElementById('ratio').textContent)`);
  assert.ok(await page.locator('#memory-hint').isHidden());
  let round = 0;
  await eventually('the hint appears', async () => {
    round++;
    for (let key = 0; key < 30; key++) await node.set(`file:${round}:${key}`, 'x'.repeat(50_000));
    await node.get(`file:${round}:20`);
    return page.locator('#memory-hint').isVisible();
  });
  assert.match(await text(page, 'memory-hint'), /^More memory would help: .*\d% of its reads/);
  assert.deepEqual(faults, []);
});

test('the charts show the last hour, also from before the page was opened', {
  skip,
  timeout: 120_000,
}, async (context) => {
  const node = cluster.nodes[0]!;
  await node.set('counted', '1');
  await eventually('the node has counted the write', async () => {
    const { samples } = JSON.parse((await http(node.rpcPort, 'GET', '/-/history')).text);
    return samples.length > 1 && samples.at(-1).writes > 0;
  });
  const { page, faults } = await open(context, { viewport: { width: 1280, height: 900 } });
  await page.route('**/-/history', async (route) => {
    const { monotonicMs } = JSON.parse((await http(node.rpcPort, 'GET', '/-/overview')).text);
    const samples = Array.from({ length: 721 }, (_, i) => {
      const counts = { reads: i * 500, writes: i * 50, hits: i * 250, misses: i * 250, seconds: i };
      return { monotonicMs: monotonicMs - (721 - i) * 5_000, ...counts };
    });
    await route.fulfill({ json: { samples } });
  });
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  await holds(page, `document.getElementById('ops-chart').textContent.includes('5 min ago')`);
  await page.click('#spans button[value=hour]');
  for (const chart of ['ops-chart', 'ratio-chart'])
    await holds(page, `document.getElementById('${chart}').textContent.includes('60 min ago')`);
  const points = await page.evaluate<number>(
    `document.querySelector('#ops-chart path.line.read').getAttribute('d').split('L').length`,
  );
  assert.ok(points > 700, `${points} points`);
  await page.hover('#ops-chart', { position: { x: 300, y: 100 } });
  await holds(page, `/reads 100 · writes 10 · 4. min ago/.test(document.querySelector('#ops-chart .tip').textContent)`);
  assert.deepEqual(faults, []);
});

test('keys are found by their beginning, and their values are shown as text', {
  skip,
  timeout: 120_000,
}, async (context) => {
  const node = cluster.nodes[0]!;
  const markup = '<img src=x onerror=alert(1)>';
  const values: Record<string, string | Buffer> = {
    'shop:a/b?c=d&e#f%': 'text',
    [`shop:${markup}`]: markup,
    'shop:ä 水': 'Zähler',
    'shop:bytes': Buffer.from([0, 255, 16]),
    'shop:large': 'ä'.repeat(100_000),
    'shop:empty': '',
    '-shop': 'begins with a hyphen',
  };
  for (const [key, value] of Object.entries(values))
    assert.equal((await node.set(encodeURIComponent(key).replace(/^-/, '%2D'), value)).status, 200);
  const many = Array.from({ length: 1_500 }, (_, i) => `many:${i}`);
  await Promise.all(many.map((key) => node.set(key, 'x')));
  const { page, faults } = await open(context, { viewport: { width: 1280, height: 900 } });
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  const search = async (prefix: string, status: string): Promise<void> => {
    await page.fill('#pattern', prefix);
    await page.press('#pattern', 'Enter');
    await holds(page, `document.querySelector('#keys [role=status]').textContent === '${status}'`);
  };
  const shown = async (key: string, text: string): Promise<void> => {
    await page.locator('#keys li button', { hasText: key }).click();
    await eventually(`the value of ${key}`, async () =>
      (await page.locator('#keys .value').textContent())!.includes(text),
    );
  };
  await search('shop:', '6 keys');
  await shown('shop:a/b?c=d&e#f%', 'text');
  await shown(markup, markup);
  await shown('shop:ä 水', 'Zähler');
  await shown('shop:bytes', '00 ff 10');
  await shown('shop:large', 'showing the first 16 KiB');
  assert.doesNotMatch((await page.locator('#keys .value pre').textContent())!, /[^ä]/);
  await shown('shop:empty', '0 B');
  assert.equal(await page.locator('#keys img').count(), 0);
  if (shots) await page.screenshot({ path: join(shots, 'keys.png'), fullPage: true });
  await search('-', '1 key');
  await shown('-shop', 'begins with a hyphen');
  await search('sh*:*e', '1 key');
  await search('none', '0 keys');
  await page.fill('#pattern', 'many:');
  await page.press('#pattern', 'Enter');
  await holds(page, `/so far$/.test(document.querySelector('#keys [role=status]').textContent)`);
  while (await page.locator('#keys .more').isVisible()) {
    const before = await page.locator('#keys li').count();
    await page.click('#keys .more');
    await eventually('there are more', async () => (await page.locator('#keys li').count()) > before);
  }
  await holds(page, `document.querySelector('#keys [role=status]').textContent === '1,500 keys'`);
  assert.deepEqual(faults, []);
});

test('the page shows a key that contains markup as text', { skip, timeout: 120_000 }, async (context) => {
  const { page, faults } = await open(context, { viewport: { width: 1280, height: 900 } });
  const node = cluster.nodes[0]!;
  const key = '<img src=x onerror=alert(1)>';
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  await page.route('**/-/overview', async (route) => {
    const answer = await route.fetch();
    const overview = (await answer.json()) as { slowest: object[] };
    overview.slowest = [
      {
        protocol: 'http',
        verb: 'get',
        key,
        ms: 120_000,
        atMs: Date.now(),
        address: '10.0.0.7:4100',
        token: 'shop',
        bytes: 2_048,
        cause: 'upload',
      },
    ];
    await route.fulfill({ json: overview });
  });
  await holds(page, `document.querySelector('#slow td:nth-child(2)')?.textContent.startsWith('<img')`);
  assert.match(await text(page, 'slow'), /shop.*10\.0\.0\.7:4100.*upload.*2 KiB/s);
  assert.equal(await page.locator('#slow img').count(), 0);
  assert.deepEqual(faults, []);
});

test('on a phone, the columns of the slowest requests are apart and complete', { skip }, async (context) => {
  const { page } = await open(context, screens[2]![1]);
  await page.route('**/-/overview', async (route) => {
    const request = { protocol: 'http', verb: 'set', key: 'user:1', ms: 123.4, bytes: 2_048, cause: 'upload' };
    const slowest = [{ ...request, atMs: Date.now() - 590_000, address: '10.0.0.7:4100', token: 'shop' }];
    await route.fulfill({ json: { ...(await (await route.fetch()).json()), slowest } });
  });
  await page.goto(`http://127.0.0.1:${cluster.nodes[0]!.rpcPort}/-/`);
  await shows(page, '#slow', /9 min/);
  const [duration, age] = await page.evaluate<
    [{ right: number }, { left: number; right: number }]
  >(`[3, 4].map((column) => {
    const range = document.createRange();
    range.selectNode(document.querySelector('#slow td:nth-child(' + column + ')').firstChild);
    return range.getBoundingClientRect().toJSON();
  })`);
  if (shots) await page.locator('.slow').screenshot({ path: join(shots, 'slow-phone.png') });
  assert.ok(age.left - duration.right >= 8, `${age.left - duration.right} pixels apart`);
  assert.ok(age.right <= duration.right + (await page.locator('#slow td').last().boundingBox())!.width + 1);
});

test('the page reports that its node is down, and recovers with it', { skip, timeout: 180_000 }, async (context) => {
  const { page } = await open(context, { viewport: { width: 1280, height: 900 } });
  const node = cluster.nodes[2]!;
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  await holds(page, `document.getElementById('state').textContent === 'Healthy'`);
  const other = await open(context, { viewport: { width: 1280, height: 900 } });
  await other.page.goto(`http://127.0.0.1:${cluster.nodes[0]!.rpcPort}/-/`);
  await node.kill();
  await holds(page, `document.getElementById('state').textContent === 'No response'`);
  assert.equal(await page.locator('#notice').isVisible(), true);
  await holds(other.page, `document.querySelectorAll('#members .dot[data-state="bad"]').length === 1`);
  if (shots) await other.page.screenshot({ path: join(shots, 'failed.png'), fullPage: true });
  if (shots) await page.screenshot({ path: join(shots, 'gone.png'), fullPage: true });
  node.start('--join', cluster.nodes[0]!.serfAddress);
  await eventually('it is ready', async () => (await node.status()).isReady);
  await holds(page, `document.getElementById('state').textContent !== 'No response'`);
  assert.equal(await page.locator('#notice').isVisible(), false);
});

test('the page of a node with tokens is locked until a valid token is entered, and remains unlocked after a reload', {
  skip,
  timeout: 120_000,
}, async (context) => {
  const folder = temporaryDirectory('dcache-page-token-');
  const file = join(folder, 'tokens');
  await writeFile(
    file,
    'may-read-and-write-1\nread may-only-read-key-2\nname=shop role=write db=3,4 has-two-databases-3\n',
  );
  const node = (await Node.create('locked', ['--resp', '--auth-token-file', file])).start('--bootstrap');
  context.after(() => node.kill());
  await eventually('it is ready', async () => (await http(node.rpcPort, 'GET', '/-/ready')).status === 200);
  const { page } = await open(context, { viewport: { width: 375, height: 812 } });
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  const state = (text: string) => holds(page, `document.getElementById('state').textContent === '${text}'`);
  const enter = async (token: string): Promise<void> => {
    await page.fill('#token', token);
    await page.click('#login button');
  };
  await state('Locked');
  assert.equal(await page.locator('#login').isVisible(), true);
  assert.match(await text(page, 'login'), /password/);
  await holds(page, `document.activeElement.id === 'token'`);
  assert.equal(await page.locator('#main').isVisible(), false, 'nothing is shown without a token');
  if (shots) await page.screenshot({ path: join(shots, 'locked.png') });
  const headers = { authorization: 'Bearer may-only-read-key-2' };
  const overview = async (): Promise<{ errors: number; uptimeSeconds: number }> =>
    JSON.parse((await http(node.rpcPort, 'GET', '/-/overview', { headers })).text);
  /** Waits for three update intervals of the page. Returns the number of errors. */
  const pass = async (): Promise<number> => {
    const before = (await overview()).uptimeSeconds;
    await eventually('time has passed', async () => (await overview()).uptimeSeconds > before + 3);
    return (await overview()).errors;
  };
  assert.equal(await pass(), 0, 'to open it is no error');
  await enter('“may-only-read-key-2”');
  assert.match(await text(page, 'login-error'), /only visible ASCII/);
  await page.reload();
  await state('Locked');
  await enter('this-is-no-token-at-all');
  await state('Token rejected');
  await holds(page, `document.getElementById('login-error').textContent.includes('not valid')`);
  assert.equal(await pass(), 1, 'a wrong token is, once');
  assert.equal(await page.locator('#main').isVisible(), false);
  await enter('may-only-read-key-2');
  await state('Healthy');
  assert.equal(await page.locator('#login').isVisible(), false);
  await holds(page, `document.activeElement.matches('#sections a')`);
  assert.equal(await page.locator('#main').isVisible(), true);
  assert.equal(await page.inputValue('#token'), '', 'the token does not stay in the field');
  await page.reload();
  await state('Healthy');
  assert.ok(!page.url().includes('may-only-read'), 'nor does it get into the address');
  assert.equal(await text(page, 'user-name'), 'line-2 (read)');
  assert.match(await text(page, 'callers'), /line-2\tread\t\t\t\t0\t.* ago/);
  assert.match(await text(page, 'callers'), /line-1\tadmin.*unused/);
  const asShop = { headers: { authorization: 'Bearer has-two-databases-3' }, body: 'x'.repeat(2 ** 20) };
  await http(node.rpcPort, 'POST', '/-/redis/set/report', asShop);
  await shows(page, '#callers', /\tDatabases\tMemory\t.*\nshop\twrite\t\t3,4\t1(\.0)? MiB\t/s);
  assert.ok((await page.evaluate<number>('document.documentElement.scrollWidth')) <= 375);
  await page.click('#raw a[href$=status]');
  await page.waitForURL(/^blob:/);
  assert.equal(JSON.parse(await page.locator('pre').innerText()).id, 'locked');
  await page.goBack();
  await page.click('#sign-out');
  await state('Locked');
  const url = page.url();
  await page.evaluate(`location.hash = 'token=may-read-and-write-1'`);
  await page.getByText('line-1 (admin)').waitFor();
  assert.equal(page.url(), url, 'the link of dcache-client ui signs in, and its token leaves the address');
});

test('the page shows the age of the backup, and why it fails', { skip, timeout: 120_000 }, async (context) => {
  const s3 = await FakeS3.start();
  Object.assign(process.env, s3Env);
  const node = (await Node.create('backed')).start(
    '--standalone',
    '--backup',
    s3.url('p'),
    '--backup-interval',
    '100ms',
  );
  context.after(() => node.kill().then(() => s3.stop()));
  await eventually('it is ready', async () => (await node.status()).isReady);
  const { page, faults } = await open(context, screens[0]![1]);
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  await shows(page, '#backup-age', /^all writes are backed up · last backup .*\d:\d\d:\d\d/);
  assert.equal(await text(page, 'entries'), '0', 'the stored settings are not a key');
  s3.fault = () => 403;
  await node.set('k', 'v');
  await eventually('the age shows', async () => /^missing the last/.test(await text(page, 'backup-age')));
  await eventually('the cause shows', async () => /returned 403/.test(await text(page, 'backup-error')));
  assert.equal(await text(page, 'state'), 'Backup failing');
  if (shots) await page.screenshot({ path: `${shots}/backup.png`, fullPage: true });
  // A task other than the upload can fail while no write is waiting.
  await page.route('**/-/overview', async (route) => {
    const overview = (await (await route.fetch()).json()) as { backup: object };
    await route.fulfill({ json: { ...overview, backup: { ...overview.backup, ageMs: 0 } } });
  });
  await shows(page, '#backup-age', /^the backup is failing · last backup/);
  assert.deepEqual(faults, []);
});

test('the header says that a full cache rejects writes', { skip, timeout: 120_000 }, async (context) => {
  const node = (await Node.create('full')).start('--standalone', '--max-bytes', '1mb', '--eviction', 'none');
  context.after(() => node.kill());
  await eventually('it is ready', async () => (await node.status()).isReady);
  const { page } = await open(context, screens[0]![1]);
  await page.goto(`http://127.0.0.1:${node.rpcPort}/-/`);
  let count = 0;
  await eventually('the header reports it', async () => {
    await node.set(`key${count++}`, 'x'.repeat(50_000));
    return (await text(page, 'state')) === 'Memory is full';
  });
});
