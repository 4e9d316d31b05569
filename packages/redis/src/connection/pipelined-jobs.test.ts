import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError, RespError } from '@dcache/protocol';
import type { RemoteJob } from '@dcache/protocol/commands';
import { HandClock } from '@dcache/testing';
import type { Entries, RespClient } from '../command/command.js';
import { change } from '../execution/transact.js';
import { PipelinedJobs } from './pipelined-jobs.js';
import { commands } from './table.js';

const args = (...words: readonly string[]): readonly Uint8Array[] => words.map((one) => Buffer.from(one));
const claim = { keys: ['a'], writes: true };
const xadd = commands.get('xadd');
const sent = args('XADD', 'a', '*', 'f', 'v');

/** A connection. `jobs` has the number of commands in each transaction. */
function make() {
  const jobs: number[] = [];
  const clock = new HandClock();
  const jobQueue = {
    async run(run: (entries: Entries) => unknown, { remote }: { remote: RemoteJob }): Promise<unknown> {
      jobs.push(remote.commands.length);
      return run({ server: { clock, cache: {}, notifications: {} }, written: { bytes: 0 } } as unknown as Entries);
    },
  };
  const room = { read: (read: (admit: () => void) => unknown) => read(() => {}) };
  const client = {
    openRoom: () => room,
    server: { jobQueue, cache: { level: 7 } },
    writer: { version: 2 },
  } as unknown as RespClient;
  const joined = new PipelinedJobs(client);
  /** Starts a command as the connection does. */
  const start = (run: () => unknown, isFollowed = true): Promise<unknown> => {
    joined.groups.starts(xadd, sent, claim, isFollowed);
    const result = change(client, [], run, [{ args: sent, database: 0 }]);
    joined.groups.started();
    return result;
  };
  return { jobs, clock, joined, start };
}

test('changes of one key that arrive together run as one transaction, and each gets its own result', async () => {
  const { jobs, joined, start: startWith } = make();
  const order: string[] = [];
  const start = (name: string, isFollowed: boolean): Promise<unknown> =>
    startWith(() => {
      order.push(name);
      if (name === 'wrong') throw new RespError('ERR wrong');
      return name;
    }, isFollowed);

  const results = [start('one', true)];
  assert(joined.groups.takes(xadd, sent, claim));
  assert(
    !joined.groups.takes(commands.get('incr'), args('INCR', 'a'), claim),
    'a write that reads nothing has a group of its own',
  );
  assert(!joined.groups.takes(commands.get('eval'), args('EVAL', '', '1', 'a'), claim), 'a script can take long');
  assert(!joined.groups.takes(xadd, sent, { keys: ['b'], writes: true }));
  results.push(start('wrong', true), start('two', false));
  assert.deepEqual(jobs, []);
  joined.flush();
  assert.deepEqual(await Promise.allSettled(results), [
    { status: 'fulfilled', value: 'one' },
    { status: 'rejected', reason: new RespError('ERR wrong') },
    { status: 'fulfilled', value: 'two' },
  ]);
  assert.deepEqual([jobs, order], [[3], ['one', 'wrong', 'two']]);
  assert.equal(await start('alone', false), 'alone');
  assert.deepEqual(jobs, [3, 1], 'one that arrives alone runs at once');
});

test('changes of a large value are divided, so that they neither take long nor exceed a limit together', async () => {
  const { jobs, clock, joined, start } = make();
  const slow = [1, 2, 3].map((at) =>
    start(() => {
      clock.pass(at === 2 ? 20 : 0);
      return at;
    }),
  );
  joined.flush();
  assert.deepEqual(await Promise.all(slow), [1, 2, 3]);
  assert.deepEqual(jobs.splice(0), [3, 1]);

  let readBytes = 0;
  const read = (bytes: number): number => {
    readBytes += bytes;
    // The limit is for one transaction.
    if (jobs.length === 1 ? readBytes > 2 : bytes > 2) throw new DcacheError('too-large', 'too much');
    return bytes;
  };
  const large = [1, 1, 1, 3, 2].map((bytes) => start(() => read(bytes)));
  joined.flush();
  const results = (await Promise.allSettled(large)).map((one) => (one.status === 'fulfilled' ? one.value : 'failed'));
  assert.deepEqual(results, [1, 1, 1, 'failed', 2]);
});
