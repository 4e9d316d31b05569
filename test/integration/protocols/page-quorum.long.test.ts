/** What the page says when a cluster in memory loses its majority. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { eventually, temporaryDirectory } from '#testing';
import { open, screens, shots, shows, skip } from '../support/browser.ts';
import { Cluster, clientBin, type Node, run } from '../support/harness.ts';

const options = { skip, timeout: 120_000 };

/** Opens the page of the third node, and kills the other two. */
async function loseMajority(context: TestContext, flags: readonly string[], screen = screens[0]![1]) {
  const cluster = await Cluster.start(3, ['--resp', ...flags]);
  context.after(() => cluster.destroy());
  const [first, second, survivor] = cluster.nodes as [Node, Node, Node];
  await survivor.set('session', 'Ada');
  const { page, faults } = await open(context, screen);
  await page.goto(`http://127.0.0.1:${survivor.rpcPort}/-/`);
  await shows(page, '#state', /^Healthy$/);
  await Promise.all([first.kill(), second.kill()]);
  await shows(page, '#outage', /only 1 of 3 voters.*Do not stop this node/);
  const restart = (node: Node): Node => node.start('--join', survivor.serfAddress);
  return { page, faults, first, second, survivor, restart };
}

for (const [eviction, advice, state, loss, status] of [
  ['s3fifo', /in memory, the cluster restarts empty\. This erases all keys/, /^Restarted empty$/, /keys are gone/, 404],
  ['none', /in memory, the cluster continues with this node's keys/, /^Writes may be missing$/, /deletions/, 200],
] as const)
  test(`with the policy ${eviction}, the page predicts what a restart does, and reports it`, options, async (t) => {
    const { page, faults, first, second, survivor, restart } = await loseMajority(t, ['--eviction', eviction]);
    await shows(page, '#outage', advice);
    restart(first);
    await shows(page, '#members', /node1.*restarted without its data/s);
    assert.equal(await page.locator('#members .dot[data-state="good"]').count(), 1);
    await shows(page, '#outage', /only 1 of 3 voters.*Do not stop this node/);
    if (shots) await page.screenshot({ path: join(shots, `quorum-${eviction}.png`) });
    restart(second);
    await shows(page, '#state', state);
    await shows(page, '#loss', /^Less than a minute ago, the cluster/);
    await shows(page, '#loss', loss);
    assert.equal((await survivor.get('session')).status, status);
    if (shots) await page.screenshot({ path: join(shots, `loss-${eviction}.png`) });

    await page.route('**/-/overview', async (route) => {
      const overview = (await (await route.fetch()).json()) as { wallMs: number };
      await route.fulfill({ json: { ...overview, wallMs: overview.wallMs + 3_600_000 } });
    });
    await shows(page, '#state', /^Healthy$/);
    await shows(page, '#renewals:visible', /has lost its data 1 time so far/);
    assert.deepEqual(faults, []);
  });

test('the page names the nodes whose clients are missing, and why the cluster waits', options, async (context) => {
  const { page, first, second, restart } = await loseMajority(context, ['--lost-majority', 'wait'], screens[2]![1]);
  await shows(page, '#outage', /in memory, the cluster stays unavailable, and this node keeps its keys/);
  await page.locator('#clients').scrollIntoViewIfNeeded();
  await shows(page, '#clients', /0 on the nodes that responded.*no response from node1, node2/);
  for (const node of [first, second]) restart(node);
  await shows(page, '#outage', /node1, node2, 2 of its 3 voters.*--lost-majority=wait keeps/);
  assert.ok((await page.evaluate<number>('document.documentElement.scrollWidth')) <= 375);
  if (shots) await page.screenshot({ path: join(shots, 'quorum-wait.png'), fullPage: true });
});

test('the commands in the banner save the keys of a survivor, and let it continue', options, async (context) => {
  const { page, survivor } = await loseMajority(context, ['--grpc']);
  const file = join(temporaryDirectory('dcache-banner-'), 'saved');
  const [takeover, save] = [...(await page.innerText('#outage')).matchAll(/"(.*?)"/g)].map(([, line]) => line!);
  const saved = await run('sh', ['-c', save!.replace('dcache-client', `node ${clientBin}`).replace('FILE', file)]);
  assert.equal(saved.code, 0, saved.stderr);
  await eventually('the takeover succeeds', async () => (await run('sh', ['-c', takeover!])).stdout === 'OK\n');
  await eventually('it serves', async () => (await survivor.set('after', 'x')).status === 200);
});
