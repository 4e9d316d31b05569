import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { temporaryDirectory } from '#testing';
import { writeChunks } from './file.ts';

const root = temporaryDirectory('bcache-file-');

async function* chunksOf(text: string, beforeEnd?: () => Promise<void>): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
  await beforeEnd?.();
}

test('a slow save neither delays nor replaces a later save to the same file', async () => {
  const directory = await mkdtemp(join(root, 'slow-'));
  const path = join(directory, 'saved');
  const saveAgain = () => writeChunks(relative('.', path), chunksOf('later'));
  await writeChunks(path, chunksOf('earlier', saveAgain));
  assert.match(await readFile(path, 'latin1'), /later/);
  assert.deepEqual(await readdir(directory), ['saved']);
});

test('a slow save completes if later saves fail or use another file', async () => {
  const path = join(root, 'saved');
  const fail = () => Promise.reject(new Error('closed'));
  const saveAgain = async () => {
    await assert.rejects(writeChunks(path, chunksOf('later', fail)), /closed/);
    await writeChunks(join(root, 'other'), chunksOf('other'));
  };
  await writeChunks(path, chunksOf('earlier', saveAgain));
  assert.match(await readFile(path, 'latin1'), /earlier/);
});

test('a slow save does not replace a save that follows a failed one', async () => {
  const path = join(root, 'retry');
  const saveAgain = async () => {
    await assert.rejects(
      writeChunks(
        path,
        chunksOf('failed', () => Promise.reject(new Error('closed'))),
      ),
    );
    await writeChunks(path, chunksOf('later'));
  };
  await writeChunks(path, chunksOf('earlier', saveAgain));
  assert.match(await readFile(path, 'latin1'), /later/);
});

test('a slow save completes if a later save cannot be renamed', async () => {
  const path = join(root, 'blocked');
  const saveAgain = async () => {
    await mkdir(path);
    await assert.rejects(writeChunks(path, chunksOf('later')));
    await rm(path, { recursive: true });
  };
  await writeChunks(path, chunksOf('earlier', saveAgain));
  assert.match(await readFile(path, 'latin1'), /earlier/);
});

test('a discarded save does not let another old save replace the newest', async () => {
  const path = join(root, 'discarded');
  const first = writeChunks(
    path,
    chunksOf('first', () => third),
  );
  const second = writeChunks(
    path,
    chunksOf('second', () => first),
  );
  const third = writeChunks(path, chunksOf('third'));
  await second;
  assert.match(await readFile(path, 'latin1'), /third/);
});

test("a file is saved under Node's permission model, which denies fsync", async () => {
  const path = join(root, 'permitted');
  const program = `import { writeChunks } from ${JSON.stringify(import.meta.resolve('./file.ts'))};
    await writeChunks(process.argv[1], [Buffer.from('content')]);`;
  const flags = ['--permission', '--allow-fs-read=*', `--allow-fs-write=${root}`, '--input-type=module'];
  // Collecting coverage would need another permission.
  await promisify(execFile)(process.execPath, [...flags, '-e', program, path], { env: { NODE_V8_COVERAGE: '' } });
  assert.match(await readFile(path, 'latin1'), /content/);
});
