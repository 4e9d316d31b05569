import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DcacheError, Reply } from '#protocol';
import { NotAppendedError } from '#protocol/commands';
import { RaftError, type RaftErrorCode, type RaftErrorDetails, type RaftNode } from '#raft';
import { RaftReplicatedLog } from './replicated-log.ts';

/** The log of node 3, which refuses all requests with this error. */
function refusing(code: RaftErrorCode, details: RaftErrorDetails = {}): RaftReplicatedLog {
  const refuse = (): Promise<never> => Promise.reject(new RaftError(code, 'no', details));
  const node = { id: 3, on: () => {}, propose: refuse, transferLeadership: refuse, changeMembership: refuse };
  const log = new RaftReplicatedLog((id) => `node${id}`);
  log.attach(node as unknown as RaftNode<readonly Reply[]>);
  return log;
}

test('an error about full disks contains the names of the nodes, because the client may be connected to another one', async () => {
  const messageOf = (details: RaftErrorDetails): Promise<string> =>
    refusing('disk-full', details)
      .append(new Uint8Array())
      .then(
        () => 'nothing',
        (error: DcacheError) => `${error.code}: ${error.message}`,
      );
  assert.match(await messageOf({ full: [3] }), /^disk-full: .* the log on node3 \(the leader\); nothing was done$/);
  assert.match(await messageOf({ full: [1, 2] }), / the log on node1 and node2; nothing/);
  assert.match(await messageOf({ full: [2], silent: [1] }), / the log on node2, and node1 cannot be reached; nothing/);
});

test('if a leadership transfer is refused because of a full disk, the error names the node', async () => {
  await assert.rejects(refusing('disk-full', { full: [2] }).transferLeadership(2), {
    code: 'precondition-failed',
    message: /the log on node2: a leader with a full disk cannot accept writes$/,
  });
  await assert.rejects(refusing('disk-full', { full: [1, 2] }).transferLeadership(), {
    code: 'precondition-failed',
    message: /the log on node1 and node2: a leader with a full disk/,
  });
});

test("the error of a follower omits Raft's message, which contains the ID of the leader", async () => {
  await assert.rejects(refusing('not-leader').append(new Uint8Array()), { message: /^this node is not the leader/ });
});

test('a write that is certainly not in the log can be sent again, otherwise its outcome is unknown', async () => {
  for (const code of ['not-leader', 'no-leader', 'handing-over', 'lost'] as const)
    await assert.rejects(refusing(code).append(new Uint8Array()), NotAppendedError);
  for (const code of ['unknown-outcome', 'aborted', 'io'] as const)
    await assert.rejects(refusing(code).append(new Uint8Array()), {
      code: 'unknown-outcome',
      message: /; the write may or may not have been applied$/,
    });
});

test('a refused membership change gives an error for the client, and not an internal one', async () => {
  const rows: [RaftErrorCode, string][] = [
    ...(['not-leader', 'no-leader', 'handing-over', 'lost'] as const).map((code): [RaftErrorCode, string] => [
      code,
      'no-leader',
    ]),
    ...(['busy', 'not-caught-up'] as const).map((code): [RaftErrorCode, string] => [code, 'busy']),
    ...(['unknown-outcome', 'aborted', 'io'] as const).map((code): [RaftErrorCode, string] => [
      code,
      'unknown-outcome',
    ]),
    ['refused', 'precondition-failed'],
    ['stopped', 'stopping'],
    ['disk-full', 'disk-full'],
    ['internal', 'internal'],
  ];
  for (const [code, expected] of rows)
    await assert.rejects(refusing(code).changeMember({ type: 'remove', id: 1 }), { code: expected }, code);
});

test('after an entry was not committed in time, the leader is not settled until it has applied its log', async () => {
  let lead!: (change: { leader: number; term: number }) => void;
  let isApplied = true;
  let stalls = 0;
  const node = {
    id: 3,
    on: (_: string, listener: typeof lead) => (lead = listener),
    status: () => ({ role: 'leader' }),
    propose: () => Promise.reject(new RaftError('unknown-outcome', 'late')),
    applyBarrier: () => (isApplied ? Promise.resolve(1) : Promise.reject(new RaftError('no-leader', 'late'))),
  };
  const log = new RaftReplicatedLog(String, () => stalls++);
  log.attach(node as unknown as RaftNode<readonly Reply[]>);
  lead({ leader: 3, term: 2 });
  await log.settled();
  assert.equal(log.settled(), undefined);
  isApplied = false;
  for (let count = 0; count < 2; count++) {
    await assert.rejects(log.append(Uint8Array.of(1)), { code: 'unknown-outcome' });
    await assert.rejects(log.settled()!, NotAppendedError);
  }
  isApplied = true;
  await log.settled();
  assert.deepEqual([log.settled(), stalls], [undefined, 1]);
});
