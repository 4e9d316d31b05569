import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ServerInfo } from '#protocol';
import { NotAppendedError, ServingMonitor } from '#protocol/commands';
import type { CacheStateMachine } from '#state';
import { HandClock } from '#testing';
import type { LogTime } from '../log/log-time.ts';
import { make } from '../test/router.ts';
import { Requests } from './requests.ts';
import type { Router } from './router.ts';
import type { TaskRunner } from './task-runner.ts';
import type { ChangeFeed } from './watch/change-feed.ts';

function newRequests(serving: ServingMonitor, router: Router): Requests {
  const none = undefined as unknown;
  return new Requests(
    serving,
    router,
    none as CacheStateMachine,
    none as LogTime,
    none as ChangeFeed,
    {} as TaskRunner,
    { defaultTtlMs: 0, maxValueBytes: 100 },
    () => undefined,
  );
}

test('a node that has just joined does not return an incomplete list of members', (t) => {
  const members: ServerInfo[] = [{ id: 'n1', raftId: 1, rpcAddr: 'n1:9200', isLeader: true, voteStatus: 'Voter' }];
  const state = { members, isComplete: false };
  const { router } = make();
  t.mock.method(router, 'servers', () => state.members);
  t.mock.method(router, 'knowsMembers', () => state.isComplete);
  const serving = new ServingMonitor({ clock: new HandClock(), phase: 'starting' });
  const requests = newRequests(serving, router);
  assert.deepEqual(requests.servers(), [], 'while it starts');
  serving.open();
  assert.throws(() => requests.servers(), { code: 'not-ready' });
  assert.deepEqual(requests.knownServers(), state.members);
  state.isComplete = true;
  assert.deepEqual(requests.servers(), state.members);
});

test('behind a hung disk, the barrier of the I/O threads fails immediately', async () => {
  const { router, serving, passInLocalOutage } = make(
    { hasHungDisk: () => true },
    { whyStuck: () => 'its disk hangs' },
  );
  const requests = newRequests(serving, router);
  await passInLocalOutage(1);
  await assert.rejects(requests.barrier(), NotAppendedError);
});
