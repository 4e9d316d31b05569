import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn } from '#testing';
import { CallQueue } from './call-queue.ts';

const limit = (more: { timeoutMs?: number; signal?: AbortSignal } = {}) => ({
  deadlineMs: performance.now() + (more.timeoutMs ?? 60_000),
  signal: more.signal,
  timeoutMs: more.timeoutMs ?? 60_000,
  needsLeader: false,
});

/** A queue for two concurrent calls. The test completes the calls. */
function make() {
  const closing = new AbortController();
  const queue = new CallQueue(2, closing.signal);
  const sent: number[] = [];
  const ends = new Map<number, (error?: Error) => void>();
  const call = (id: number, of = limit()): Promise<number> =>
    queue.run(of, () => {
      sent.push(id);
      return new Promise((resolve, reject) => {
        ends.set(id, (error) => (error ? reject(error) : resolve(id)));
      });
    });
  return { closing, sent, ends, call };
}

test('calls above the limit are sent in order, one for each call that has ended, whatever its result', async () => {
  const { sent, ends, call } = make();
  const calls = [1, 2, 3, 4].map((id) => call(id));
  await turn();
  assert.deepEqual(sent, [1, 2]);
  const failed = assert.rejects(calls[0]!, /lost/);
  ends.get(1)!(new Error('lost'));
  await failed;
  await turn();
  assert.deepEqual(sent, [1, 2, 3]);
  ends.get(3)!();
  assert.equal(await calls[2], 3);
  await turn();
  assert.deepEqual(sent, [1, 2, 3, 4]);
  for (const id of [2, 4]) ends.get(id)!();
  assert.deepEqual(await Promise.all([calls[1], calls[3]]), [2, 4]);
  const last = call(5);
  ends.get(5)!();
  assert.equal(await last, 5, 'a queue that was full has room again');
});

test('a waiting call is not sent after its signal, its timeout or the client has ended it', async () => {
  const { closing, sent, ends, call } = make();
  const running = [call(1), call(2)];
  const aborting = new AbortController();
  const aborted = assert.rejects(call(3, limit({ signal: aborting.signal })), { code: 'aborted' });
  aborting.abort();
  await aborted;
  await assert.rejects(call(4, limit({ signal: aborting.signal })), { code: 'aborted' });
  await assert.rejects(call(5, limit({ timeoutMs: 1 })), {
    code: 'unavailable',
    reason: 'no-answer',
    message: /timed out in the queue .* 2 calls in flight; nothing was sent\. .*raise timeoutMs/,
  });
  const closed = assert.rejects(call(6), { code: 'closed' });
  closing.abort();
  await closed;
  for (const id of [1, 2]) ends.get(id)!();
  await Promise.all(running);
  assert.deepEqual(sent, [1, 2]);
});
