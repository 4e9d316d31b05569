import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { test } from 'node:test';
import { v1WatchResponse, type WatchUpdate } from '#protocol';
import { HandClock, turn } from '#testing';
import { AttemptError } from '../connection/link.ts';
import type { ServerLink, Servers } from '../connection/servers.ts';
import { ClientError, type ClientErrorCode } from '../errors/errors.ts';
import { watchUpdates } from './watch.ts';

const unavailable = new AttemptError({
  kind: 'undone',
  isLinkDown: true,
  error: new ClientError('unavailable', 'the connection was lost'),
});

/**
 * Servers that return one change for each position and then fail. `fault` is the error of a connection attempt, and
 * `refusal` that of a server that was reached.
 */
function serversThat(
  fault: (attempt: number) => ClientErrorCode | undefined,
  refusal: (attempt: number) => ClientErrorCode | undefined = () => undefined,
): { servers: Servers; asked: string[] } {
  const asked: string[] = [];
  let attempts = 0;
  const link = {
    address: 'h:1',
    async *download(_method: unknown, { position }: { readonly position: string }) {
      const code = refusal(attempts);
      if (code !== undefined)
        throw new AttemptError({ kind: 'final', isLinkDown: false, error: new ClientError(code, 'refused') });
      asked.push(position);
      const update: WatchUpdate = { changes: [], position: `${asked.length}`, hasGap: false };
      yield v1WatchResponse(update);
      throw unavailable;
    },
  };
  const servers = {
    isClosed: false,
    reach: async () => {
      const code = fault(++attempts);
      if (code !== undefined) throw new ClientError(code, 'no answer');
      return link as unknown as ServerLink;
    },
    limit: () => ({ deadlineMs: Number.POSITIVE_INFINITY }),
    pause: async () => {},
  };
  return { servers: servers as unknown as Servers, asked };
}

const all = { prefix: new Uint8Array() };

for (const code of ['unavailable', 'timeout', 'busy', 'not-leader'] as const)
  test(`after servers were unreachable, a watch continues at its position: ${code}`, async () => {
    const { servers, asked } = serversThat((attempt) => (attempt > 1 && attempt < 5 ? code : undefined));
    const positions: string[] = [];
    for await (const { position } of watchUpdates(servers, all, '', undefined, new HandClock())) {
      positions.push(position);
      if (positions.length === 3) break;
    }
    assert.deepEqual(
      [positions, asked],
      [
        ['1', '2', '3'],
        ['', '1', '2'],
      ],
    );
  });

test('after servers refused it because of too many requests, a watch continues', async () => {
  const { servers, asked } = serversThat(
    () => undefined,
    (attempt) => (attempt > 1 && attempt < 5 ? 'busy' : undefined),
  );
  const watching = watchUpdates(servers, all, '', undefined, new HandClock());
  assert.equal((await watching.next()).value?.position, '1');
  assert.equal((await watching.next()).value?.position, '2');
  assert.deepEqual(asked, ['', '1']);
  const early = serversThat(
    () => undefined,
    () => 'busy',
  );
  await assert.rejects(watchUpdates(early.servers, all, '', undefined, new HandClock()).next(), { code: 'busy' });
});

test('after the cluster was founded again, a watch reports missing changes until it follows the new one', async () => {
  const { servers, asked } = serversThat(
    () => undefined,
    (attempt) => (attempt === 2 ? 'bad-argument' : undefined),
  );
  const told: [string, boolean][] = [];
  for await (const { position, hasGap } of watchUpdates(servers, all, '', undefined, new HandClock())) {
    told.push([position, hasGap]);
    if (told.length === 4) break;
  }
  // The caller may read the values of the new cluster before the watch has started there.
  assert.deepEqual(told, [
    ['1', false],
    ['', true],
    ['2', true],
    ['3', false],
  ]);
  assert.deepEqual(asked, ['', '', '2']);
});

test('a watch ends if waiting does not help, or if no server answers at its start', async () => {
  const next = (fault: (attempt: number) => ClientErrorCode | undefined) =>
    watchUpdates(serversThat(fault).servers, all, '', undefined, new HandClock());
  await assert.rejects(next(() => 'timeout').next(), { code: 'timeout' });
  const refused = next((attempt) => (attempt > 1 ? 'unauthenticated' : undefined));
  await refused.next();
  await assert.rejects(refused.next(), { code: 'unauthenticated' });
});

test('a watch reports an overdue message, and resumes elsewhere when the client moves its calls', async () => {
  const clock = new HandClock();
  const moving = new AbortController();
  let overdue = 0;
  const stalled = {
    moving: moving.signal,
    expectMessage: () => {
      overdue++;
      return () => overdue--;
    },
    async *download(_method: unknown, _request: unknown, signal: AbortSignal) {
      yield v1WatchResponse({ changes: [], position: 'last', hasGap: false });
      await once(signal, 'abort');
      throw unavailable;
    },
  };
  const { servers, asked } = serversThat(() => undefined);
  const links = [stalled as unknown as ServerLink];
  const reach: Servers['reach'] = async (options) => links.pop() ?? servers.reach(options);
  const updates = watchUpdates({ ...servers, reach }, { prefix: new Uint8Array() }, '', undefined, clock);
  await updates.next();
  const next = updates.next();
  await turn();
  clock.pass(2_499);
  assert.equal(overdue, 0);
  clock.pass(1);
  assert.equal(overdue, 1);
  moving.abort();
  await next;
  assert.deepEqual([asked, overdue], [['last'], 0]);
});

test('a finished watch leaves no listener on its signal', async () => {
  const { signal } = new AbortController();
  const watching = watchUpdates(serversThat(() => undefined).servers, all, '', signal, new HandClock());
  await watching.next();
  await watching.next();
  await watching.return();
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});
