import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { test } from 'node:test';

test('temporary directories are removed with their files, even if the process fails', () => {
  const program = `
    import { writeFileSync } from 'node:fs';
    import { temporaryDirectory } from ${JSON.stringify(new URL('./temporary-directory.ts', import.meta.url))};
    const directories = ['dcache-a-', 'dcache-b-'].map(temporaryDirectory);
    for (const directory of directories) writeFileSync(directory + '/file', '');
    writeFileSync(1, JSON.stringify(directories));
    throw new Error('the test failed');`;
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' });
  assert.equal(status, 1);
  assert.deepEqual((JSON.parse(stdout) as string[]).map(existsSync), [false, false]);
});
