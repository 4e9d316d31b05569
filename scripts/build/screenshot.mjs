// `npm run screenshot`: writes docs/overview.png, the web UI of three nodes under load. CHROMIUM names the browser.
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';
import { Cluster, http } from '../../test/integration/support/harness.ts';

/** Long enough to draw the charts. */
const loadMs = 60_000;

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium' });
let cluster;
try {
  cluster = await Cluster.start(3);
  const { rpcPort } = await cluster.leader();
  const page = await browser.newPage({ viewport: { width: 1280, height: 760 }, colorScheme: 'light' });
  await page.goto(`http://127.0.0.1:${rpcPort}/-/`);
  for (const endMs = performance.now() + loadMs; performance.now() < endMs;) {
    const path = `/product:${Math.floor(2_000 * Math.random() ** 4)}`;
    const { status } = await http(rpcPort, 'GET', path);
    if (status === 404) await http(rpcPort, 'POST', `${path}?ttl=1h`, { body: 'x'.repeat(2_000) });
  }
  await page.screenshot({ path: fileURLToPath(new URL('../../docs/overview.png', import.meta.url)) });
} finally {
  await Promise.all([browser.close(), cluster?.destroy()]);
}
