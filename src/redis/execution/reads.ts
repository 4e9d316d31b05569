import { finish, type KeptCollection } from '#base';
import { type RespReply, type RespVersion, smallBytes } from '#protocol/commands';
import { type Find, foundOf, unlessExpired } from '#state';
import type { Entries, ReadCommand } from '../command/command.ts';
import type { Combination, Listing, Steps } from '../command/item-replies.ts';
import { Allowance, metered } from '../node/allowance.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { keysIn } from '../syntax/key-places.ts';
import { createEntries } from './entries.ts';
import { type Call, type ReadableEntries, type ReadStrategy, readWhole, runQueued, runRead } from './invoke.ts';
import { buildListingReply, encodeIfLarge, encodeInSteps, isLargeListing, listingBytes } from './listing.ts';
import { combineInSteps, isLargeCombination } from './set-algebra.ts';
import { maxGroupedArguments, type Step } from './step.ts';

/*
 * Runs a connection's reads. Cheap reads run together after one read barrier, which waits until the local store is
 * recent enough. A large or slow read runs alone, over several event loop turns if possible.
 */

/** A read with more arguments than this is not grouped with other reads. */
export const maxInlineArguments = 128;
/** Commands that scan all keys run in steps if the cache has more entries than this. */
const maxEntriesPerTurn = 10_000;
/** How long an incremental command may run per event loop turn. */
const turnBudgetMs = 5;
/** Maximum number of times that an incremental command's generator is resumed in one turn. */
const maxStepsPerTurn = 50;
/** A group of reads is cut off once its replies exceed this size. */
const maxGroupReplyBytes = 524_288;

/** Returned for a read that cannot be grouped, because it must run incrementally or needs too much time or memory. */
const mustRunAlone: unique symbol = Symbol('the command runs alone');

/** Whether a read can take milliseconds. */
function isLong(command: ReadCommand): boolean {
  return command.isLong || command.group === 'scripting';
}

function mustRunIncrementally({ command, args, owner }: Step): boolean {
  if (command.kind !== 'read' || !command.runInSteps) return false;
  // A command without key arguments, such as KEYS, scans the whole cache.
  return command.keys
    ? args.length > maxGroupedArguments
    : owner.client.server.cache.usage.stats().entries > maxEntriesPerTurn;
}

/** Runs a read synchronously with its own memory allowance, or returns `mustRunAlone`. Command errors are thrown. */
function readNow(step: Step, entries: ReadableEntries, call: Call = step): RespReply | typeof mustRunAlone {
  if (step.args.length > maxInlineArguments || mustRunIncrementally(step)) return mustRunAlone;
  const result = runRead(call, entries, deferringStrategies[step.owner.client.writer.version], new Allowance());
  return result instanceof LargeRead ? mustRunAlone : result;
}

/** A read of collections that is too large for one turn of the event loop. */
class LargeRead {
  readonly work: Listing | Combination;

  constructor(work: Listing | Combination) {
    this.work = work;
  }
}

function deferringStrategy(version: RespVersion): ReadStrategy<RespReply | LargeRead> {
  return (command, call, entries) => {
    const listing = command.list?.(call.args, entries);
    if (listing) return isLargeListing(listing) ? new LargeRead(listing) : buildListingReply(listing);
    const combination = command.combine?.(call.args, entries);
    if (!combination) return readWhole(command, call, entries);
    if (isLargeCombination(combination)) return new LargeRead(combination);
    return finish(combination.toSteps(combination.collections, version));
  };
}

/** Read strategies by RESP version. Each returns the reply if that is cheap, or else a `LargeRead`. */
const deferringStrategies = { 2: deferringStrategy(2), 3: deferringStrategy(3) };

/** Wraps a read's error so that it can be stored among replies. */
class FailedRead {
  readonly error: unknown;

  constructor(error: unknown) {
    this.error = error;
  }
}

/** Runs reads in order, stopping at the first that needs too much time or memory. */
function readWithinLimits(steps: readonly Step[], find: Find): readonly (RespReply | FailedRead)[] {
  const { server } = steps[0]!.owner.client;
  const entries = createEntries(steps[0]!.owner.client, find);
  const results: (RespReply | FailedRead)[] = [];
  let totalBytes = 0;
  for (const step of steps) {
    if (totalBytes > maxGroupReplyBytes) break;
    if (isLong(step.command as ReadCommand) && !server.resources.slices.checkTimeLeft()) break;
    try {
      const reply = readNow(step, entries);
      if (reply === mustRunAlone) break;
      const bytes = replyMemoryBytes(reply);
      // Without memory for a large reply, discard it and end the group. The read runs again later.
      if (bytes > smallBytes && !step.openReplyMemory().tryReserve(bytes)) break;
      totalBytes += bytes;
      results.push(reply);
    } catch (error) {
      results.push(new FailedRead(error));
    }
  }
  return results;
}

/** Runs consecutive reads behind one barrier, finishing at least one. Returns a promise if it has to wait. */
export function readTogether(steps: readonly Step[]): Promise<void> | undefined {
  const first = steps[0]!;
  const { cache } = first.owner.client.server;
  const end = (results: readonly (RespReply | FailedRead)[]): Promise<void> | undefined => {
    for (let at = 0; at < results.length; at++) {
      const result = results[at];
      if (result instanceof FailedRead) steps[at]!.fail(result.error);
      else steps[at]!.end(result);
    }
    // If not even the first read was within the limits, run it alone.
    return results.length > 0 ? undefined : endWith(first, readAlone(first));
  };
  const fail = (error: unknown): undefined => {
    for (const step of steps) step.fail(error);
  };
  if (first.args.length > maxInlineArguments || mustRunIncrementally(first)) return endWith(first, readAlone(first));
  let find: Find | undefined;
  try {
    find = cache.findNow();
  } catch (error) {
    return fail(error);
  }
  // `find` is defined if no barrier is needed.
  if (find) return end(readWithinLimits(steps, find));
  const options = {
    barrier: first.earlyBarrier?.barrier,
    after: first.earlyBarrier?.order?.stamp,
    keys: () => keysOf(steps),
  };
  return cache.readStore(options, (lookup) => readWithinLimits(steps, lookup)).then(end, fail);
}

/** Returns the keys of the given reads, or undefined if any read may access other keys. */
function keysOf(steps: readonly Step[]): readonly Uint8Array[] | undefined {
  const allKeys: Uint8Array[] = [];
  for (const { command, args } of steps) {
    const keys = command.runsScript || args.length > maxInlineArguments ? undefined : keysIn(command, args);
    if (!keys) return undefined;
    allKeys.push(...keys);
  }
  return allKeys;
}

/** Ends a step with its result. Never rejects. */
export function endWith(step: Step, result: Promise<RespReply>): Promise<void> {
  return result.then(
    (reply) => step.end(reply),
    (error: unknown) => step.fail(error),
  );
}

/** Estimates a read's reply size with a trial run. Returns `Infinity` if it cannot run inside a write batch. */
export function estimateReplyBytes(step: Step): number {
  const { server } = step.owner.client;
  const { store } = server.cache;
  if (isLong(step.command as ReadCommand) || !step.command.keys) return Number.POSITIVE_INFINITY;
  const find: Find = (key) => {
    const entry = store.borrow(key);
    return entry && foundOf(entry);
  };
  try {
    // This is only a trial, so nothing is tracked or counted.
    const { command, args, database } = step;
    const entries = { ...createEntries(step.owner.client, metered(find)), countRead: undefined };
    const reply = readNow(step, entries, { command, args, database });
    return reply === mustRunAlone ? Number.POSITIVE_INFINITY : replyMemoryBytes(reply);
  } catch {
    // The read may succeed once the preceding writes are applied, so assume a small reply.
    return smallBytes;
  }
}

/** Runs a potentially large or slow read, or a read-only transaction. */
export async function readAlone(step: Step): Promise<RespReply> {
  const { members, owner } = step;
  const { server } = owner.client;
  const command = step.command as ReadCommand;
  if (command.list || command.combine) return readCollections(step);
  if (mustRunIncrementally(step)) return readInSteps(step);
  const memory = step.openReplyMemory();
  // `admit` aborts a read that lacks memory, to retry it later. A script or transaction must not be aborted midway.
  const isUninterruptible = members !== undefined || command.runsScript;
  return memory.read((admit) =>
    server.cache.readStore(isUninterruptible ? {} : { admit }, (find) => {
      // `begin` defers the read if this turn's time slice is used up.
      if (isLong(command)) memory.begin();
      const entries = createEntries(step.owner.client, find);
      // The members are reads, so none of them needs `apply`.
      const reply = members
        ? members.map((member) => (member.isDone ? member.reply : runQueued(member, entries as Entries)))
        : runRead(step, entries, readWhole);
      admit(replyMemoryBytes(reply));
      return reply;
    }),
  );
}

/** Deferred work on collections. It holds snapshots of them from the time of the read. */
class DeferredRead {
  readonly snapshots: readonly (KeptCollection | undefined)[];
  readonly run: (snapshots: DeferredRead['snapshots']) => Promise<RespReply>;

  constructor(collections: Combination['collections'], run: DeferredRead['run']) {
    this.snapshots = collections.map((collection) => collection?.keep());
    this.run = run;
  }

  release(): void {
    for (const collection of this.snapshots) collection?.release();
  }
}

/**
 * Runs a collection read. Large reads proceed in steps while the collections may change. If a step runs out of memory,
 * the command restarts later.
 */
function readCollections(step: Step): Promise<RespReply> {
  const { server, writer } = step.owner.client;
  const { version } = writer;
  const memory = step.openReplyMemory();
  const nextTurn = (): Promise<void> => memory.nextTurn();
  const startRead = (find: Find, admit: (bytes: number) => void): RespReply | DeferredRead => {
    const allowance = Allowance.current;
    const result = runRead(step, createEntries(step.owner.client, find), deferringStrategies[version]);
    if (!(result instanceof LargeRead)) {
      admit(replyMemoryBytes(result));
      return result;
    }
    const { work } = result;
    if ('toSteps' in work) {
      memory.begin();
      return new DeferredRead(work.collections, async (snapshots) =>
        encodeIfLarge(await combineInSteps(work, snapshots, version, nextTurn, allowance), version, nextTurn),
      );
    }
    admit(listingBytes(work));
    return new DeferredRead([work.collection], ([snapshot]) =>
      encodeInSteps(work, snapshot!, version, nextTurn, allowance),
    );
  };
  return memory.read(async (admit) => {
    let deferredRead: DeferredRead | undefined;
    try {
      const started = await server.cache.readStore({ admit, keys: () => keysOf([step]) }, (find) => {
        // If the read is being retried, release the previous attempt's snapshots.
        deferredRead?.release();
        const outcome = startRead(find, admit);
        if (outcome instanceof DeferredRead) deferredRead = outcome;
        return outcome;
      });
      const reply = started instanceof DeferredRead ? await started.run(started.snapshots) : started;
      memory.hold(replyMemoryBytes(reply));
      return reply;
    } finally {
      deferredRead?.release();
    }
  });
}

const incrementalStrategy: ReadStrategy<Steps> = (command, { args, database }, entries) =>
  command.runInSteps!(args, entries, database);

/**
 * Runs a command incrementally, by resuming its generator over several event loop turns. Each turn sees the current
 * entries, so the reply may reflect concurrent changes.
 */
function readInSteps(step: Step): Promise<RespReply> {
  const { server } = step.owner.client;
  const memory = step.openReplyMemory();
  return memory.read(async (admit) => {
    memory.begin();
    const allowance = new Allowance(admit);
    let currentFind: Find = () => undefined;
    // Normally, a read that finds an expired entry is retried after the log removes it. A generator cannot rewind, so
    // the retry would move on to the next keys. Treat the entry as missing the first time instead.
    const nowMs = (): number => server.cache.nowMs();
    const find: Find = (key) => unlessExpired(currentFind(key), nowMs);
    // Suppress touches for each lookup, because the steps run after `runRead` has returned.
    const entries = createEntries(
      step.owner.client,
      step.isNoTouch ? (key) => server.cache.store.withoutTouches(() => find(key)) : find,
    );
    const generator = runRead(step, entries, incrementalStrategy, allowance);
    let next: IteratorResult<undefined, RespReply> | undefined;
    const runOneTurn = (): IteratorResult<undefined, RespReply> => {
      // The final read may also be retried, but a generator returns its result only once.
      if (next?.done) return next;
      const deadlineMs = performance.now() + turnBudgetMs;
      for (let count = 1; ; count++) {
        next = generator.next();
        if (next.done || count === maxStepsPerTurn || performance.now() >= deadlineMs) return next;
      }
    };
    for (;;) {
      const { done, value } = await server.cache.readStore({}, (lookup) => {
        currentFind = lookup;
        return allowance.run(runOneTurn);
      });
      if (done) {
        memory.hold(replyMemoryBytes(value));
        return value;
      }
      await memory.nextTurn();
    }
  });
}
