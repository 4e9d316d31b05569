import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import {
  type Command,
  type CommandHandler,
  CommandType,
  DcacheError,
  type ErrorCode,
  ReplyType,
} from '#protocol/commands';
import { turn } from '#testing';
import { unaryCall } from '../../test/unary-call.ts';
import { BatchRunner, type Step } from './batch-runner.ts';

/** Runs a read and then a write of its key on an engine, and returns what happened to the read. */
async function readBeforeWrite({ isDuplicate }: { readonly isDuplicate: boolean }): Promise<string> {
  const handler: Pick<CommandHandler, 'readMany' | 'write'> = {
    readMany: async () => [undefined],
    write: async (_, options) => {
      options!.order!.hasDuplicate = isDuplicate;
      return { type: ReplyType.ok, revision: 1 };
    },
  };
  const key = utf8('key');
  let outcome = 'pending';
  const record = (name: string) => (): void => {
    outcome = name;
  };
  await new BatchRunner(handler as CommandHandler, () => {}).run({
    steps: [
      { keys: [key], level: undefined, resolve: record('read'), reject: record('failed'), skip: record('skipped') },
      { command: { type: CommandType.delete, key } as Command, resolve() {}, reject() {} },
    ],
    session: { session: 1, sequence: 1, lowestUnanswered: 1 },
    isRetry: false,
    call: unaryCall(),
  });
  return outcome;
}

test('on an engine, a batch skips its reads if another copy of it has already written', async () => {
  assert.equal(await readBeforeWrite({ isDuplicate: false }), 'read');
  assert.equal(await readBeforeWrite({ isDuplicate: true }), 'skipped');
});

/** A step is a write with this outcome, or a read of this many keys. */
type Plan = 'ok' | 'expired' | ErrorCode | number;

/**
 * Runs a batch on an engine. Returns the steps that ran concurrently, their outcomes, and the error of the batch.
 * `applied` holds the positions of the writes that an earlier attempt runs, after `earlyProbes` probes have been answered.
 */
async function runOnEngine(
  plans: readonly Plan[],
  { isRetry = false, applied = [] as readonly number[], earlyProbes = 0 } = {},
) {
  let probeCount = 0;
  const groups: Plan[][] = [];
  const sequences = new Set<number>();
  let runningCount = 0;
  const run = async (plan: Plan): Promise<void> => {
    if (runningCount++ === 0) groups.push([]);
    groups.at(-1)!.push(plan);
    await turn(1);
    runningCount--;
  };
  const handler: Pick<CommandHandler, 'readMany' | 'write'> = {
    readMany: (keys) => run(keys.length).then(() => []),
    write: async (command, options) => {
      const { plan, session } = command as unknown as { plan: Exclude<Plan, number>; session: { sequence: number } };
      if (options?.isProbe) {
        const hasRun = ++probeCount > earlyProbes && applied.includes(session.sequence % 1_024);
        return { type: hasRun ? ReplyType.ok : ReplyType.notFound, revision: 0 };
      }
      assert.equal(options?.isRepeat, isRetry);
      assert.ok(!sequences.has(session.sequence));
      sequences.add(session.sequence);
      await run(plan);
      if (plan !== 'ok' && plan !== 'expired') throw new DcacheError(plan, 'the write failed');
      return { type: plan === 'ok' ? ReplyType.ok : ReplyType.sessionExpired, revision: 1 };
    },
  };
  const outcomes = plans.map(() => 'pending');
  const steps = plans.map((plan, at): Step => {
    const record = (name: string) => (): void => {
      outcomes[at] = name;
    };
    const receiver = { resolve: record('done'), reject: record('failed') };
    if (typeof plan !== 'number')
      return { command: Object.assign({ type: CommandType.delete, key: utf8('key') }, { plan }), ...receiver };
    return { keys: Array(plan).fill(utf8('key')), level: undefined, skip: record('skipped'), ...receiver };
  });
  const session = { session: 1, sequence: 1, lowestUnanswered: 1 };
  const code = await new BatchRunner(handler as CommandHandler, () => {})
    .run({ steps, session, isRetry, call: unaryCall() })
    .catch((error: DcacheError) => error.code);
  return { groups, outcomes, code };
}

test('on an engine, steps run concurrently up to 256 keys, and each write has its own stamp', async () => {
  const { groups, outcomes } = await runOnEngine(['ok', 255, 1, 1, 'ok', 300, 'ok', 'full']);
  assert.deepEqual(groups, [['ok', 255, 1], [1, 'ok'], [300], ['ok', 'full']]);
  assert.deepEqual(outcomes, [...Array(7).fill('done'), 'failed']);
});

test('an interrupted batch starts no further group, and has an unknown outcome if any write may have applied', async () => {
  const { groups, code } = await runOnEngine(['no-leader', 300, 'ok']);
  assert.deepEqual([groups, code], [[['no-leader']], 'no-leader']);
  for (const other of ['ok', 'unknown-outcome'] as const)
    for (const failure of ['no-leader', 'expired'] as const)
      assert.equal((await runOnEngine([failure, other])).code, 'unknown-outcome');
  assert.equal((await runOnEngine(['expired', 1])).code, 'session-expired');
});

test('a repeated batch skips its reads, which could see the writes of the first attempt', async () => {
  assert.deepEqual((await runOnEngine([1, 'ok'], { isRetry: true })).outcomes, ['skipped', 'done']);
});

test('a repeated batch does not apply a write after a later write of its key', async () => {
  const { groups, outcomes } = await runOnEngine(['ok', 'ok', 'ok'], { isRetry: true, applied: [1] });
  assert.deepEqual([groups, outcomes], [[['ok', 'ok']], ['failed', 'done', 'done']]);
});

test('a repeated batch rejects no write if the first attempt runs between its probes', async () => {
  const { outcomes } = await runOnEngine(['ok', 'ok', 'ok'], { isRetry: true, applied: [0, 1, 2], earlyProbes: 1 });
  assert.deepEqual(outcomes, ['done', 'done', 'done']);
});
