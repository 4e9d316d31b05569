import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { copyWorkspace, onlyInFullRun, temporaryDirectory } from '#testing';
import { helm, noHelm } from '../integration/deploy/helm.ts';
import { run } from '../integration/support/harness.ts';

const root = fileURLToPath(new URL('../../', import.meta.url));

test('the release command refuses an inconsistent commit', {
  skip: noHelm,
}, async (t) => {
  const cwd = temporaryDirectory('dcache-release-');
  copyWorkspace(root, cwd);
  writeFileSync(join(cwd, '.gitignore'), `${readFileSync(join(root, '.gitignore'))}node_modules\n`);
  const output = (command: string, ...args: string[]): string =>
    execFileSync(command, args, { cwd, encoding: 'utf8', stdio: 'pipe' });
  output('git', 'init');
  for (const setting of [
    'user.name=Test',
    'user.email=test@example.invalid',
    'commit.gpgSign=false',
    'tag.gpgSign=false',
  ])
    output('git', 'config', ...setting.split('='));
  output('git', 'add', '--all');
  output('git', 'commit', '--quiet', '--message', 'All');
  const { version } = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8'));
  const release = () => run(process.execPath, ['scripts/build/release.mjs', '--skip-tests'], { cwd });

  const files = ['CHANGELOG.md', 'deploy/helm/dcache/Chart.yaml', 'package-lock.json'];
  for (const file of files)
    writeFileSync(join(cwd, file), readFileSync(join(cwd, file), 'utf8').replace(version, '9.9.9'));
  const refused = await release();
  assert.equal(refused.code, 1);
  for (const fault of [
    /uncommitted changes/,
    /CHANGELOG.md must begin/,
    /Chart.yaml has version 9.9.9/,
    /package-lock.json has version/,
  ])
    assert.match(refused.stderr, fault);
  assert.equal(output('git', 'tag'), '');
  output('git', 'checkout', '--', ...files);

  await t.test('it prepares a consistent commit once', { skip: onlyInFullRun }, async () => {
    // Lets this repository find the released commits.
    const objects = output('git', '-C', root, 'rev-parse', '--path-format=absolute', '--git-path', 'objects');
    writeFileSync(join(cwd, '.git/objects/info/alternates'), objects);
    const done = await release();
    assert.equal(done.code, 0, done.stdout + done.stderr);
    assert.match(output('git', 'rev-parse', 'v0.10.0^{}', 'v0.1.0^{}'), /^fef6031a\w+\nbc238fc2/);
    assert.ok(output('git', 'tag', '-n9').includes(`chart/dcache-${version}.tgz`));
    assert.match(output('tar', '-tzf', `release/dcache-${version}.tgz`), /^package\/lib\/dcache-client-bin.js$/m);
    assert.ok(
      helm('template', 'a', join(cwd, `release/chart/dcache-${version}.tgz`)).includes(`image: dcache:${version}`),
    );
    assert.doesNotMatch(readFileSync(join(cwd, 'release/notes.md'), 'utf8'), /^## /m);
    assert.match((await release()).stderr, /tag v\S+ already exists/);
  });
});
