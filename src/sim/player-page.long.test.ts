import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { chromium } from 'playwright-core';
import { eventually, onlyInFullRun } from '#testing';
import { simulateDriver } from './nodes/run.ts';
import { renderPlayer } from './player-page.ts';
import { type RunResult, simulate } from './raft/run.ts';
import { Recording } from './recording.ts';

const executablePath = '/usr/bin/chromium';
const skip = onlyInFullRun || (!existsSync(executablePath) && `${executablePath} is not there`);

const hostile = '</script><img src=x onerror="document.title = 1"><!-- <script>';

test('recording a run does not change it', async () => {
  assert.equal(simulate({ seed: 5, recording: new Recording() }).digest, simulate({ seed: 5 }).digest);
  const short = { seed: 5, durationMs: 5_000 };
  const recorded = await simulateDriver({ ...short, recording: new Recording() });
  assert.equal(recorded.digest, (await simulateDriver(short)).digest);
});

test('the page plays a run, also with the keyboard, marks a violation, and escapes text', {
  skip,
  timeout: 240_000,
}, async (context) => {
  const recording = new Recording();
  const result = simulate({ seed: 5, recording, traceLines: 1_000_000 });
  const violation = { check: 'linearizability', message: hostile, atMs: 2_000 } as const;
  const broken: RunResult = { ...result, violation, trace: [...result.trace, `   100.000 fault ${hostile}`] };
  const folder = await mkdtemp(join(tmpdir(), 'dcache-player-'));
  const file = join(folder, 'run.html');
  await writeFile(file, renderPlayer(broken, recording));
  const args = ['--headless', '--no-sandbox', '--disable-gpu', '--no-first-run', '--disable-background-networking'];
  const browser = await chromium.launch({ executablePath, args });
  context.after(async () => {
    await browser.close();
    await rm(folder, { recursive: true, force: true, maxRetries: 10 });
  });
  const page = await browser.newPage({ viewport: { width: 390, height: 844 } });
  const faults: string[] = [];
  page.on('pageerror', (error) => faults.push(String(error)));
  page.on('console', (message) => faults.push(message.text()));
  page.on('request', (request) => {
    if (request.url() !== pathToFileURL(file).href) faults.push(`asked for ${request.url()}`);
  });
  await page.goto(pathToFileURL(file).href);

  const time = async (): Promise<number> => Number((await page.locator('#time').innerText()).split(' ')[0]);
  assert.equal(await time(), 2, 'it begins where the property broke');
  assert.equal(await page.locator('#marks .bad').count(), 1);
  assert.match(await page.locator('#events [aria-current]').innerText(), /VIOLATION linearizability/);
  assert.ok((await page.locator('#stage circle.node').count()) >= 3);
  assert.ok((await page.locator('#verdict').innerText()).includes(hostile));
  assert.equal(await page.locator('img').count(), 0);
  assert.equal(await page.evaluate('document.documentElement.scrollWidth <= window.innerWidth'), true);

  await page.locator('#slider').focus();
  await page.keyboard.press('ArrowRight');
  assert.equal(await time(), 2.001);
  await page.keyboard.press('Home');
  assert.equal(await time(), 0);
  await page.keyboard.press('n');
  assert.ok((await time()) > 0);
  await eventually('an event after which there is a leader', async () => {
    await page.keyboard.press('n');
    return (await page.locator('#stage circle.leader').count()) >= 1;
  });
  const before = await time();
  await page.keyboard.press('Space');
  await eventually('the run plays', async () => (await time()) > before);
  await page.keyboard.press('Space');
  assert.equal(await page.locator('#play').innerText(), 'Play');
  await page.locator('#to-violation').press('Enter');
  assert.equal(await time(), 2);
  assert.deepEqual(faults, []);
});
