import assert from 'node:assert/strict';
import { mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { currentProcessOwner, isAlive } from './lock-owner.ts';

test('an owner without a socket in another container keeps its lock only while it writes data', {
  skip: process.platform !== 'linux' && 'only Linux shows the start time of a process in /proc',
}, async () => {
  // It started before the first process of this container.
  const owner = { ...currentProcessOwner('token', false), started: '-1' };
  const isAliveWhileWriting = async (name: string): Promise<boolean> => {
    const directory = temporaryDirectory('raft-owner-');
    mkdirSync(join(directory, 'log'));
    writeFileSync(join(directory, name), '');
    let seconds = 0;
    const writer = setInterval(() => utimesSync(join(directory, name), 0, ++seconds), 100);
    try {
      return await isAlive(directory, owner);
    } finally {
      clearInterval(writer);
    }
  };
  assert.deepEqual(await Promise.all(['log/log-1.wal', 'lock.other'].map(isAliveWhileWriting)), [true, false]);
});
