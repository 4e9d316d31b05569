import assert from 'node:assert/strict';
import { Socket } from 'node:dgram';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { fileError, silentLogger, startErrorCodes } from '#base';
import { Server } from '#server/embedding/worker';
import { onlyInFullRun, temporaryDirectory } from '#testing';
import { embedRedis } from './index.ts';

const root = temporaryDirectory('dcache-start-errors-');

function directoryWith(name: string, text: string): string {
  const directory = mkdtempSync(join(root, 'd'));
  writeFileSync(join(directory, name), text);
  return directory;
}

const embed = (options: object) => embedRedis({ logger: silentLogger, drainMs: 0, ...options });
const starts = {
  embedRedis: async (options: object) => (await embed(options)).stop(),
  async Server(options: object) {
    const inMemory = !('dataDir' in options);
    await using server = new Server({
      addr: '127.0.0.1:0',
      rpcPort: 0,
      http: true,
      standalone: true,
      inMemory,
      ...options,
    });
    await server.start();
  },
};

for (const [name, start] of Object.entries(starts))
  test(`a failed start of ${name} has a code, and a remedy after its cause`, async () => {
    await assert.rejects(start({ maxBytes: 'much' }), {
      code: 'bad-argument',
      message: /^maxBytes must be a size, such as .*64mb.*, got "much"$/,
    });
    for (const [code, options] of [
      ['io', { dataDir: join(directoryWith('file', ''), 'file', 'data') }],
      ['corrupt', { dataDir: directoryWith('dcache.json', '{') }],
      ['unsupported', { dataDir: directoryWith('dcache.json', '{"format":99}') }],
      ['storage', { backup: pathToFileURL(join(root, 'no', 'parent')).href }],
      ['not-found', { backup: pathToFileURL(join(root, 'empty')).href, backupRequired: true }],
    ] as const)
      await assert.rejects(start(options), { code, message: /[;.] \w/ });
  });

for (const [name, start] of Object.entries(starts))
  test(`a damaged or missing file of the log fails the start of ${name} with a remedy`, {
    skip: onlyInFullRun,
  }, async () => {
    const cut = (path: string): void => writeFileSync(path, readFileSync(path).subarray(0, -4));
    for (const [ending, damage] of [
      ['identity.json', cut],
      ['.wal', cut],
      ['.state', cut],
      ['.wal', rmSync],
    ] as const) {
      const dataDir = mkdtempSync(join(root, 'd'));
      await start({ dataDir });
      for (const file of readdirSync(join(dataDir, 'raft')))
        if (file.endsWith(ending)) damage(join(dataDir, 'raft', file));
      await assert.rejects(start({ dataDir }), { code: 'corrupt', message: /; restore the complete directory/ });
    }
  });

test('a directory of a later version, or without its identity, fails the start with a remedy', async () => {
  const dataDir = mkdtempSync(join(root, 'd'));
  await starts.Server({ dataDir });
  const identity = join(dataDir, 'raft', 'identity.json');
  writeFileSync(identity, '{"format":99}');
  await assert.rejects(starts.Server({ dataDir }), { code: 'foreign', message: /99.*run the version that wrote it/ });
  rmSync(identity);
  await assert.rejects(starts.Server({ dataDir }), { code: 'foreign', message: /; restore that file/ });
});

test('a gossip port that is not allowed fails the start with a remedy', async (t) => {
  // Tests may run as root, which can bind every port.
  t.mock.method(Socket.prototype, 'bind', function (this: Socket) {
    process.nextTick(() => this.emit('error', Object.assign(new Error('denied'), { code: 'EACCES', syscall: 'bind' })));
  });
  await assert.rejects(starts.Server({ standalone: false, bootstrap: true }), {
    code: 'io',
    message: /denied; use a local address, and a port of 1024 or higher$/,
  });
});

test('a start that collides with a running node has a code', { skip: onlyInFullRun }, async () => {
  const dataDir = join(root, 'shared');
  await using first = await embed({ dataDir, secret: 'the-first-secret-1234' });
  await assert.rejects(starts.embedRedis({ dataDir, secret: 'the-second-secret-1234' }), { code: 'conflict' });
  await assert.rejects(starts.embedRedis({ port: first.port }), { code: 'address-in-use' });
  await assert.rejects(starts.Server({ dataDir }), { code: 'foreign' });
});

test('an argument that Node.js refuses has a code of the manual', async () => {
  await assert.rejects(starts.Server({ dataDir: join(root, 'a\0') }), { code: 'bad-argument' });
});

test('a volume without hard links is named as the cause', () => {
  for (const code of ['ENOTSUP', 'EPERM'])
    assert.match(
      fileError('it fails', Object.assign(new Error(code), { code, syscall: 'link' })).message,
      /hard links/,
    );
});

test('the manual lists every code', () => {
  const manual = readFileSync(new URL('../../docs/server.md', import.meta.url), 'utf8');
  assert.deepEqual(
    startErrorCodes.filter((code) => !manual.includes(`\`${code}\``)),
    [],
  );
});
