import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { temporaryDirectory } from '#testing';

const story = fileURLToPath(import.meta.resolve('../test/sync-story.ts'));
const skip = spawnSync('strace', ['true']).status !== 0 && 'needs strace';
/** A frame without entries is shorter. It promises nothing. */
const minEntryBytes = 1_000;

for (const fsync of ['always', 'everysec'])
  test(`with fsync ${fsync}, the kernel has synced all that the log reports as durable`, { skip }, () => {
    const folder = realpathSync(temporaryDirectory('raft-sync-'));
    const directory = join(folder, 'log');
    const trace = join(folder, 'trace');
    // Each successful call of each thread is one line, written when it returns, with the paths of descriptors.
    const flags = ['-f', '-y', '-z', '-o', trace, '-e', 'trace=/^(p?write.*|f(data)?sync|rename.*)$'];
    const env = { ...process.env, UV_USE_IO_URING: '0' };
    execFileSync('strace', [...flags, process.execPath, story, directory, fsync], { env, timeout: 120_000 });

    const unsynced = new Set<string>();
    const seen = { promises: 0, frames: 0, renames: 0 };
    for (const line of readFileSync(trace, 'utf8').split('\n')) {
      const [, call = '', path = ''] = /(\w+)\((?:\d+<(.*?)>)?/.exec(line) ?? [];
      if (line.includes('"durable')) {
        seen.promises++;
        assert.deepEqual(
          [...unsynced].filter((one) => !one.endsWith('.tmp')),
          [],
        );
      } else if (call.endsWith('sync')) unsynced.delete(path);
      else if (call.startsWith('rename') && /\.(wal|state)"/.test(line)) {
        seen.renames++;
        assert.ok(!unsynced.has(/"(.*?)"/.exec(line)![1]!), `renamed before its sync: ${line}`);
        unsynced.add(directory);
      } else if (path.endsWith('.tmp')) unsynced.add(path);
      else if (path.endsWith('.wal') && Number(line.split('= ').at(-1)) > minEntryBytes) {
        seen.frames++;
        unsynced.add(path);
      }
    }
    assert.deepEqual(seen, { promises: 9, frames: 8, renames: 4 });
  });
