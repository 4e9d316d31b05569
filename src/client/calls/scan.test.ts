import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Caller } from '../connection/caller.ts';
import { AttemptError } from '../connection/link.ts';
import { ClientError } from '../errors/errors.ts';
import { scanPages } from './scan.ts';

const failure = (kind: 'undone' | 'final', code: 'unavailable' | 'bad-argument'): AttemptError =>
  new AttemptError({ kind, isLinkDown: false, error: new ClientError(code, 'failed') });

/** Scans servers that reply with these cursors and errors in turn. Returns the cursors of the requests. */
async function requestedCursors(replies: readonly (string | AttemptError)[]): Promise<string[]> {
  const cursors: string[] = [];
  const link = {
    address: 'h:1',
    async call(_method: unknown, { cursor }: { readonly cursor: string }) {
      const reply = replies[cursors.push(cursor) - 1];
      if (typeof reply !== 'string') throw reply;
      return { cursor: reply, keys: [] };
    },
  };
  const caller = {
    limit: () => ({ deadlineMs: Number.POSITIVE_INFINITY }),
    reach: async () => link,
    pause: async () => {},
  };
  await Array.fromAsync(scanPages(caller as unknown as Caller, new Uint8Array(), undefined, {}));
  return cursors;
}

test('after a server fails, a scan continues at its cursor', async () => {
  assert.deepEqual(await requestedCursors(['a', failure('undone', 'unavailable'), '']), ['', 'a', 'a']);
});

test('a scan restarts if its cursor is rejected, but fails if its first request is rejected', async () => {
  const rejection = failure('final', 'bad-argument');
  assert.deepEqual(await requestedCursors(['a', rejection, '']), ['', 'a', '']);
  await assert.rejects(requestedCursors([rejection]), { code: 'bad-argument' });
});
