/** Tests `npm test -- FILE`. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { temporaryDirectory } from '#testing';

const root = fileURLToPath(new URL('../../', import.meta.url));

function npmTest(args: readonly string[], folder = ''): { status: number | null; text: string } {
  // With NODE_TEST_CONTEXT, Node.js would not run tests within a test.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, INIT_CWD: join(root, folder) };
  const { status, stdout, stderr } = spawnSync(process.execPath, ['scripts/test.mjs', ...args], { cwd: root, env });
  return { status, text: `${stdout}${stderr}` };
}

const listed = (word: string, folder?: string): string[] =>
  npmTest([word, '--list'], folder).text.match(/^\S+\.test\.ts$/gm) ?? [];

test('a source and its test choose the same test, wherever the path begins', () => {
  const expected = ['src/testing/until.medium.test.ts'];
  for (const word of ['until.ts', 'until.medium.test.ts'])
    assert.deepEqual(listed(`src/testing/${word}`), expected, word);
  assert.deepEqual(listed(join(root, 'src/testing/until.ts')), expected);
  assert.deepEqual(listed('./until.ts', 'src/testing'), expected);
});

test('a file without a test chooses the tests that import it, or else those of its folder', () => {
  assert.ok(listed('src/client/test/fake-server.ts').includes('src/client/errors/final-error.medium.test.ts'));
  assert.deepEqual(listed('src/testing/workspace-copy.ts'), listed('testing'));
  assert.deepEqual(listed('src/testing'), listed('testing'));
});

test('the steps of the gate have each file once, and the fast tests cover every package', () => {
  const fast = listed('--list');
  const all = listed('all');
  assert.deepEqual(
    [...fast, ...['medium', 'computing', 'processes'].flatMap((step) => listed(step))].sort(),
    all.sort(),
  );
  const packagesOf = (files: string[]) => new Set(files.flatMap((file) => /^src\/\w+/.exec(file) ?? []));
  assert.deepEqual(packagesOf(fast), packagesOf(all));
  assert.ok(fast.includes('test/integration/smoke.test.ts'));
});

test('a path without tests is an error', () => {
  for (const word of ['src/testing/missing.ts', 'README.md', 'docs']) {
    const { status, text } = npmTest([word]);
    assert.equal(status, 2, text);
    assert.ok(text.includes(`no tests for ${word}`), text);
  }
});

test('the chosen tests run, and the slowest files are named', () => {
  const { status, text } = npmTest(['src/testing/until.ts', 'src/testing/turn.ts']);
  assert.equal(status, 0, text);
  assert.match(text, /Slowest files:\n(\s+\d+\.\d s {2}src\/testing\/(until\.medium|turn)\.test\.ts\n){2}/);
});

test('coverage counts the files that no test has loaded', () => {
  const { status, text } = npmTest(['--coverage', 'mux', 'fast']);
  assert.equal(status, 0, text);
  // Node.js counts the lines that have only types as covered.
  assert.match(text, / mux\.ts +\| +[0-2]?\d\.\d+ /);
  assert.ok(Number(/all files +\| +([\d.]+)/.exec(text)?.[1]) < 50, text);
});

test('a skipped test fails the check of CI, unless it is listed or has run in another step', () => {
  const folder = temporaryDirectory('dcache-skips-');
  const [file, record, list] = [join(folder, 'a.test.cjs'), join(folder, 'record'), join(folder, 'list')];
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, TEST_RECORD: record };
  const check = (skip: boolean, listed: string): number | null => {
    writeFileSync(file, `const { test } = require('node:test'); test('one'); test('two', { skip: ${skip} });`);
    writeFileSync(list, listed);
    spawnSync(process.execPath, ['--test', '--test-reporter=./scripts/test/test-times.mjs', file], { cwd: root, env });
    return spawnSync(process.execPath, ['scripts/check/check-skips.mjs', record, list], { cwd: root }).status;
  };
  assert.deepEqual([check(true, '# a reason\n\n'), check(true, 'a.test: two'), check(false, '')], [1, 0, 0]);
});
