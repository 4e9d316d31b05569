import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

test('the example in the README runs and prints the documented output', async () => {
  const readme = await readFile(fileURLToPath(new URL('./README.md', import.meta.url)), 'utf8');
  const example = /```js\n([\s\S]*?)```/.exec(readme)?.[1];
  assert.ok(example !== undefined);
  assert.ok(example.trimEnd().split('\n').length <= 40, 'it has the 40 lines that its title says');
  const options = { cwd: import.meta.dirname, timeout: 30_000 };
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', example], options);
  assert.equal(stdout, '[ 40, 42 ]\n42\n');
});
