import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { lstat, open, readdir, readFile, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { beforeEach, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { onlyOnLinux, temporaryDirectory } from '#testing';
import { replaceFile, targetKind, writeThrough } from './files.ts';

let folder: string;

beforeEach(() => {
  folder = temporaryDirectory('dcache-files-');
});

const modeOf = async (file: string): Promise<number> => (await stat(file)).mode & 0o777;
const say = (text: string) => async (put: (chunk: Uint8Array) => Promise<unknown>) =>
  void (await put(Buffer.from(text)));

test('only the owner can access a new file, and an existing one keeps its mode', async () => {
  const [fresh, old] = [join(folder, 'fresh'), join(folder, 'old')];
  await writeFile(old, 'before', { mode: 0o640 });
  for (const file of [fresh, old]) await replaceFile(file, say('all values'));
  assert.equal(await modeOf(fresh), 0o600);
  assert.equal(await modeOf(old), 0o640);
  assert.equal(await readFile(old, 'utf8'), 'all values');
  assert.deepEqual((await readdir(folder)).sort(), ['fresh', 'old']);
});

test('incomplete files of killed processes are removed, but no others', async () => {
  const target = join(folder, 'backup');
  const { pid } = spawnSync(process.execPath, ['-e', '']);
  const names = [`${hostname()}-${pid}`, `${hostname()}-${process.ppid}`, 'elsewhere-1', 'elsewhere-2', '17'];
  for (const name of names) await writeFile(`${target}.part-${name}`, 'half');
  await writeFile(join(folder, `another.part-${hostname()}-${pid}`), 'half');
  const yesterday = Date.now() / 1_000 - 25 * 3_600;
  for (const name of ['elsewhere-1', '17']) await utimes(`${target}.part-${name}`, yesterday, yesterday);
  await replaceFile(target, say('whole'));
  const left = ['backup', `backup.part-${hostname()}-${process.ppid}`, 'backup.part-elsewhere-2', 'backup.part-17'];
  assert.deepEqual((await readdir(folder)).sort(), [...left, `another.part-${hostname()}-${pid}`].sort());
});

test('a symbolic link remains, and its target is replaced or created', async () => {
  const [target, link, dangling] = [join(folder, 'target'), join(folder, 'link'), join(folder, 'dangling')];
  await writeFile(target, 'before');
  await symlink('target', link);
  await symlink('not-yet', dangling);
  await replaceFile(link, say('one'));
  await replaceFile(dangling, say('two'));
  assert.ok((await lstat(link)).isSymbolicLink() && (await lstat(dangling)).isSymbolicLink());
  assert.equal(await readFile(target, 'utf8'), 'one');
  assert.equal(await readFile(join(folder, 'not-yet'), 'utf8'), 'two');
});

test('a file is replaced, a pipe or device is written to, standard output is detected under each name, and anything else is refused', {
  skip: onlyOnLinux,
}, async () => {
  const [regular, pipe, socket] = [join(folder, 'regular'), join(folder, 'pipe'), join(folder, 'socket')];
  await writeFile(regular, '');
  execFileSync('mkfifo', [pipe]);
  await symlink('pipe', join(folder, 'link'));
  await symlink('not-yet', join(folder, 'dangling'));
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  for (const name of ['regular', 'not-yet', 'dangling']) assert.equal(await targetKind(join(folder, name)), 'file');
  for (const name of [pipe, join(folder, 'link'), '/dev/full']) assert.equal(await targetKind(name), 'stream');
  for (const name of ['-', '/dev/stdout', '/dev/fd/1']) assert.equal(await targetKind(name), 'stdout');
  for (const file of [folder, socket])
    await assert.rejects(targetKind(file), {
      name: 'FileError',
      message: `${file} cannot be written: it must be a file or a pipe; use - for standard output`,
    });
  await assert.rejects(targetKind(join(regular, 'below')), { name: 'FileError', message: /not a directory/ });
  await new Promise((resolve) => server.close(resolve));
});

test('a pipe receives the bytes at once and remains a pipe, and an error is reported if its reader closes it', {
  skip: onlyOnLinux,
}, async () => {
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const { signal } = new AbortController();
  const [, got] = await Promise.all([writeThrough(pipe, say('all values'), signal), readFile(pipe, 'utf8')]);
  assert.equal(got, 'all values');
  assert.ok((await stat(pipe)).isFIFO());
  const left = async (put: (chunk: Uint8Array) => Promise<unknown>): Promise<void> => {
    for (;;) await put(Buffer.alloc(65_536));
  };
  const leave = open(pipe, 'r').then((reader) => reader.close());
  await assert.rejects(writeThrough(pipe, left, signal), { message: `${pipe} cannot be written: broken pipe` });
  await leave;
  await assert.rejects(writeThrough('/dev/full', left, signal), {
    message: /^\/dev\/full cannot be written: no space/,
  });
});

test('opening a pipe without a reader waits until the signal', { skip: onlyOnLinux }, async () => {
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const aborting = new AbortController();
  const writing = writeThrough(pipe, say('never'), aborting.signal);
  aborting.abort();
  await assert.rejects(writing, { code: 'aborted' });
  // Ends the thread that waits for a reader.
  await readFile(pipe);
});

test('after a failed write, the old file is unchanged', async () => {
  const file = join(folder, 'file');
  await writeFile(file, 'before');
  const broken = async (put: (chunk: Uint8Array) => Promise<unknown>): Promise<void> => {
    await put(Buffer.from('half'));
    throw new Error('the server went');
  };
  await assert.rejects(replaceFile(file, broken), /the server went/);
  assert.equal(await readFile(file, 'utf8'), 'before');
  assert.deepEqual(await readdir(folder), ['file']);
});

/** Runs a command in a terminal. */
const script = '/usr/bin/script';
const skip = existsSync(script) ? false : `${script} is not there`;
if (skip && process.env['DCACHE_CI']) throw new Error(`${skip}; on Debian: apt-get install bsdutils`);

test('a snapshot cannot be written to a terminal or read from it, under any name', { skip }, () => {
  const bin = fileURLToPath(new URL('../../bin/dcache-client.ts', import.meta.url));
  const atTerminal = (command: string): unknown[] => {
    // Nothing listens at this address. If the check for a terminal failed, the exit code would be different.
    const line = `"${process.execPath}" "${bin}" --addr 127.0.0.1:1 --timeout 20s ${command}`;
    const args = process.platform === 'linux' ? ['-qec', line, '/dev/null'] : ['-q', '/dev/null', 'sh', '-c', line];
    // The program of BSD refuses a socket as its input, and echoes the end of the input.
    const { status, stdout } = spawnSync(script, args, { encoding: 'utf8', timeout: 30_000, stdio: ['ignore'] });
    return [status, stdout.replace('^D\b\b', '').trim()];
  };
  const refused = (name: string, purpose: string, instead: string): unknown[] => [
    ...[1, `dcache-client: ${name} cannot be ${purpose}: it is a terminal; ${instead}`],
  ];
  const [toOne, oneTo] = [
    'specify a file, or redirect the output to a file',
    'specify a file, or redirect the input from a file',
  ];
  for (const name of ['-', '/dev/stdout'])
    assert.deepEqual(atTerminal(`snapshot-save ${name}`), refused('standard output', 'written', toOne), name);
  assert.deepEqual(atTerminal('snapshot-save /dev/tty'), refused('/dev/tty', 'written', toOne));
  assert.deepEqual(atTerminal('snapshot-restore -'), refused('standard input', 'read', oneTo));
  assert.deepEqual(atTerminal('snapshot-restore /dev/tty'), refused('/dev/tty', 'read', oneTo));
  assert.match(`${atTerminal('snapshot-save - | cat')[1]}`, /refused the connection:/, 'a pipe may have it');
});
