/** Tests bcache with Keyv, NestJS and Next.js, and the server with programs for Redis. Each of them is installed with bcache into its own folder. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { isFullRun, onlyInFullRun } from '#testing';
import { run } from '../integration/support/harness.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));

async function passes(script: string): Promise<void> {
  const { code, stdout, stderr } = await run(
    process.execPath,
    [`scripts/interop/${script}`, ...(isFullRun ? [] : ['--quick'])],
    { cwd: root },
  );
  assert.equal(code, 0, (stdout + stderr).slice(-4_000));
}

test('bcache and ClientStore pass the test suite for Keyv stores', () => passes('interop-keyv.mjs'));

test('the server for tests passes the tests of ioredis and Keyv', { skip: onlyInFullRun }, () =>
  passes('interop-clients.mjs'),
);

test('programs for Redis run on a cluster', { skip: onlyInFullRun }, () => passes('interop-programs.mjs'));

test('an application with an embedded Redis grows, restarts and shrinks without a loss', () =>
  passes('interop-embedded.mjs'));

test('the examples for libraries serve no old row on three processes', { skip: onlyInFullRun }, () =>
  passes('interop-libraries.mjs'),
);

test('two builds of Nuxt serve their own pages, and a purge reaches both', { skip: onlyInFullRun }, () =>
  passes('interop-nuxt.mjs'),
);

test('the recipes run with the installed package', { skip: onlyInFullRun }, () => passes('interop-recipes.mjs'));

test(
  'several workers of Next.js build an app, and two servers share what they render, fetch and resize',
  { skip: onlyInFullRun },
  () => passes('interop-next.mjs'),
);
