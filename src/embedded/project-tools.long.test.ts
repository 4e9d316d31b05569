import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';
import { freePort, temporaryDirectory } from '#testing';
import { embedRedis } from './test/embedded.ts';

const skip = spawnSync('git', ['--version']).error ? 'git is not on the PATH' : false;

/** A git repository whose `data` directory already has these files. */
function createProject(files: Record<string, string>) {
  const cwd = temporaryDirectory('dcache-project-');
  const dataDir = join(cwd, 'data');
  mkdirSync(dataDir);
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dataDir, name), text);
  const git = (...args: string[]): string => execFileSync('git', args, { cwd, encoding: 'utf8' });
  git('init', '--quiet');
  const visibleFiles = (): string[] => git('ls-files', '--others', '--exclude-standard').split('\n').slice(0, -1);
  /** Starts a node with all features that write files, stores a session, and stops the node. */
  const run = async (whileRunning: (password: string) => void, secret?: string): Promise<void> => {
    const listen = secret && `127.0.0.1:${await freePort()}`;
    const backup = pathToFileURL(`${cwd}/backup`).href;
    await using redis = await embedRedis({ dataDir, backup, ...(secret && { listen, secret }) });
    const client = new Redis(redis.url);
    await client.set('session', 'a private value');
    await client.quit();
    whileRunning(redis.password!);
  };
  return { cwd, dataDir, visibleFiles, run };
}

test("git sees only the user's files, and a restart changes no file that a watcher reacts to", { skip }, async () => {
  const { dataDir, visibleFiles, run } = createProject({ 'products.json': '[]', owner: 'Ada' });
  const usersFiles = ['data/owner', 'data/products.json'];
  const withExtension = (): string[] =>
    readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.(json|[cm]?[jt]sx?|css|html|md|ya?ml|snap)$/.test(name))
      .map((name) => `${name} ${statSync(join(dataDir, name)).mtimeMs}`);
  const secret = 'a-secret-of-this-test';
  await run(() => assert.deepEqual(visibleFiles(), usersFiles), secret);
  const afterFirstStart = withExtension();
  await run(() => assert.deepEqual([visibleFiles(), withExtension()], [usersFiles, afterFirstStart]), secret);
  assert.deepEqual([visibleFiles(), withExtension()], [usersFiles, afterFirstStart]);
  // This is the layout that Prettier expects by default.
  for (const name of ['dcache.json', 'raft/identity.json']) {
    const text = readFileSync(join(dataDir, name), 'utf8');
    assert.equal(text, `${JSON.stringify(JSON.parse(text), undefined, 2)}\n`);
  }
});

for (const text of ['*.csv\n', ''])
  test(`the user's ${text ? 'own' : 'empty'} .gitignore stays unchanged, and git sees neither data nor password`, {
    skip,
  }, async () => {
    const { cwd, dataDir, visibleFiles, run } = createProject({ '.gitignore': text });
    mkdirSync(join(cwd, 'backup'));
    // The node's own file is empty too, as after a power failure.
    mkdirSync(join(dataDir, 'raft'));
    writeFileSync(join(dataDir, 'raft', '.gitignore'), '');
    await run((password) => {
      const { key } = JSON.parse(readFileSync(join(dataDir, 'dcache.private/owner'), 'utf8')).questions;
      // Git stores a link's target path, and not the file behind it.
      for (const name of visibleFiles().filter((name) => lstatSync(join(cwd, name)).isFile()))
        assert.doesNotMatch(
          readFileSync(join(cwd, name), 'latin1'),
          new RegExp(`private value|${password}|${key}`),
          name,
        );
      assert.deepEqual(
        visibleFiles().filter((name) => /^backup\/.*\//.test(name)),
        [],
      );
    });
    assert.equal(readFileSync(join(dataDir, '.gitignore'), 'utf8'), text);
  });

test('the files of earlier versions are hidden and renamed', { skip }, async () => {
  const { dataDir, visibleFiles, run } = createProject({ 'down-nodes.json': '{}' });
  const log = join(dataDir, 'replaced-2026-01-31T235959.000Z', 'raft');
  mkdirSync(log, { recursive: true });
  for (const name of ['identity.json', 'snapshot-0000000000000050-1.snap']) writeFileSync(join(log, name), name);
  await run(() => assert.deepEqual(visibleFiles(), []));
  assert.deepEqual(readdirSync(log).sort(), ['identity.json', 'snapshot-0000000000000050-1.state']);
  assert.ok(existsSync(join(dataDir, 'down-nodes')));
});
