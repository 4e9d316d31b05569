import { test } from 'node:test';
import {
  type Availability,
  type Command,
  CommandType,
  type DcacheError,
  ReplyType,
  ServingMonitor,
} from '#protocol/commands';
import { checkRecordedReplies, HandClock, turn } from '#testing';
import { RequestGate, type RequestTarget } from './request-gate.ts';

const key = new Uint8Array([1]);
const set: Command = { type: CommandType.set, key, value: key, ttlMs: 0, flags: 0 };
const target: RequestTarget = {
  isWriting: false,
  submit: (_, receiver) => receiver.resolve({ type: ReplyType.ok, revision: 1 }),
  read: async () => undefined,
  readMany: async () => [],
  servers: () => [],
};
/** HTTP and gRPC derive their status from the code of the error. */
const requests: Record<string, (gate: RequestGate) => unknown> = {
  write: (gate) => gate.write(set),
  read: (gate) => gate.read(key),
  'batch read': (gate) => gate.readMany([key]),
  administration: (gate) => gate.admit(),
  restore: (gate) => gate.check(),
  'fast path or I/O thread': (gate) =>
    gate.tryAdmit() ? undefined : Promise.reject({ code: 'slow path', message: '' }),
};

async function repliesIn(phase: string, kind: string, lease: string): Promise<string[]> {
  const clock = new HandClock();
  const serving = new ServingMonitor({ clock, phase: 'starting' });
  const gate = new RequestGate(serving, target, { defaultTtlMs: 0, maxValueBytes: 100 }, () => {});
  if (phase !== 'created') serving.expectToOpen(5_000);
  if (phase === 'overdue') clock.pass(5_000);
  if (phase === 'open' || phase === 'closed') serving.open();
  if (phase === 'closed') serving.close();
  const reason = kind === 'failing-over' || kind === 'unavailable' ? 'the reason' : undefined;
  serving.setAvailability({ kind, reason, lease: lease === 'valid' ? undefined : lease } as Availability);
  await turn();
  return Promise.all(
    Object.values(requests).map((request) => {
      const reply = Promise.try(request, gate).then(
        () => 'runs',
        ({ code, message }: DcacheError) => `${code} ${message}`.trim(),
      );
      return Promise.race([reply, turn().then(() => 'waits')]);
    }),
  );
}

test('each kind of request gets the recorded reply in each state of a node', async () => {
  const backups = [
    ['normal', 'valid'],
    ['electing', 'valid'],
    ['electing', 'confirming'],
    ...['failing-over', 'unavailable'].flatMap((kind) =>
      ['valid', 'confirming', 'expired'].map((lease) => [kind, lease]),
    ),
  ] as [string, string][];
  const rows = ['created', 'starting', 'overdue', 'open', 'closed'].flatMap((phase) =>
    backups.map(([kind, lease]) => [`${phase} ${kind} lease-${lease}`, repliesIn(phase, kind, lease)] as const),
  );
  await checkRecordedReplies(new URL('gate-replies.txt', import.meta.url), Object.keys(requests), rows);
});
