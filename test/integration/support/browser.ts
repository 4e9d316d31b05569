import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { after, before, type TestContext } from 'node:test';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { eventually, onlyInFullRun } from '#testing';

const executablePath = '/usr/bin/chromium';
/** The folder for screenshots. Without it, none are taken. */
export const shots: string | undefined = process.env['PAGE_SCREENSHOTS'];

export const skip: string | false = onlyInFullRun || (!existsSync(executablePath) && `${executablePath} is not there`);

const flags = [
  ...['--headless', '--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-sync'],
  ...['--disable-background-networking', '--disable-component-update'],
];

export const screens: readonly (readonly [string, BrowserContextOptions])[] = [
  ['light', { viewport: { width: 1280, height: 900 }, colorScheme: 'light' }],
  ['dark', { viewport: { width: 1280, height: 900 }, colorScheme: 'dark' }],
  ['phone', { viewport: { width: 375, height: 812 }, colorScheme: 'dark', deviceScaleFactor: 2, isMobile: true }],
];

let browser: Browser;

before(async () => {
  if (!skip) browser = await chromium.launch({ executablePath, args: flags });
});

after(() => browser?.close());

/** Opens the page in a new window for this kind of screen, until the test ends. Errors in the page are added to `faults`. */
export async function open(
  test: TestContext,
  options: BrowserContextOptions,
): Promise<{ page: Page; faults: string[] }> {
  const context = await browser.newContext(options);
  const page = await context.newPage();
  test.after(async () => {
    // Otherwise, intercepted requests in progress would fail when the window closes.
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await context.close();
  });
  const faults: string[] = [];
  page.on('console', (message) => {
    if (message.type() === 'error') faults.push(message.text());
  });
  page.on('pageerror', (error) => faults.push(String(error)));
  page.on('request', (request) => {
    if (new URL(request.url()).hostname !== '127.0.0.1') faults.push(`asked for ${request.url()}`);
  });
  return { page, faults };
}

/** The expression is evaluated repeatedly from here, because the content security policy of the page forbids `eval`. */
export function holds(page: Page, expression: string): Promise<unknown> {
  return eventually(expression, () => page.evaluate<boolean>(expression));
}

/** Waits until the text of an element matches. The cells of a table are separated by tabs. */
export async function shows(page: Page, selector: string, expected: RegExp): Promise<void> {
  const read = (): Promise<string> => page.locator(selector).last().innerText();
  await eventually(`${selector} shows ${expected}`, async () => expected.test(await read())).catch(async () =>
    assert.match(await read(), expected),
  );
}
