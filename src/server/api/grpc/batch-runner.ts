import { fromLatin1, TextMap } from '#base';
import type { UnaryCall } from '#grpc';
import { checkSessionReply } from '#protocol';
import {
  type Command,
  type CommandHandler,
  CommandType,
  DcacheError,
  type ErrorCode,
  type Found,
  maxManyBytes,
  type ReadLevel,
  type Reply,
  ReplyType,
  type SessionStamp,
  type TransactionWrite,
  toDcacheError,
  type WriteObserver,
  type WriteReceiver,
} from '#protocol/commands';
import { changedKeysOf } from '#state';
import type { ValueReader } from '../../serving/value-reader.ts';
import { type ReadResult, RecentReads } from './recent-reads.ts';
import { stampOfStep } from './step-stamp.ts';
import { callContextOf } from './unary.ts';
import { submitTo } from './write-call.ts';

interface WriteStep extends WriteReceiver {
  readonly command: Command;
}

interface ReadStep {
  readonly keys: readonly Uint8Array[];
  readonly level: ReadLevel | undefined;
  resolve(found: readonly (Found | undefined)[]): void;
  reject(error: unknown): void;
  /** Reports that the read could not run at its position in the batch. */
  skip(): void;
}

/** The cache operation of one valid call in a batch. */
export type Step = WriteStep | ReadStep;

interface Batch {
  readonly steps: readonly Step[];
  readonly session: SessionStamp | undefined;
  /** Whether the client has sent this batch before, so that its writes may already have been applied. */
  readonly isRetry: boolean;
  readonly call: UnaryCall;
}

/** Limit for the expected size of a batch's reads. It leaves room for values that grow before the batch is applied. */
const maxExpectedBytes = maxManyBytes / 4;
/** Errors that concern only one call. Any other error interrupts a batch that runs outside the log. */
const callErrors: readonly ErrorCode[] = ['bad-argument', 'too-large', 'wrong-type', 'full', 'unsupported'];

/** Maximum number of keys that concurrent steps read, because the sizes of their values are not known in advance. */
const maxConcurrentKeys = 256;

/** Runs the steps of a batch in order. */
export class BatchRunner {
  readonly #handler: CommandHandler & { readonly values?: ValueReader | undefined };
  readonly #observeRead: (isHit: boolean) => void;
  readonly #recentReads = new RecentReads(2 * maxExpectedBytes);

  constructor(handler: CommandHandler, observeRead: (isHit: boolean) => void) {
    this.#handler = handler;
    this.#observeRead = observeRead;
  }

  /** Settles every step, or rejects if the batch fails as a whole. */
  run(batch: Batch): Promise<void> {
    const { values } = this.#handler;
    return values && batch.steps.some(isWrite) ? this.#runInLog(batch, values) : this.#runInGroups(batch);
  }

  /**
   * Runs a batch through the log. As in a Redis pipeline, the writes form one log command, and the reads run while this
   * node applies that command.
   */
  async #runInLog({ steps, session, isRetry, call }: Batch, values: ValueReader): Promise<void> {
    const writes: WriteStep[] = [];
    // A read's `position` is the number of writes that precede it.
    const reads: { readonly step: ReadStep; readonly position: number }[] = [];
    for (const step of steps)
      if (isWrite(step)) writes.push(step);
      else reads.push({ step, position: writes.length });
    // Reserve memory for the reads now, because the batch cannot be postponed or rejected once it is in the log.
    if (reads.length > 0) call.admit(checkExpectedBytes(steps, values, isRetry));

    const readResults: ReadResult[] = [];
    const reserveMore = createMemoryReserver(call);
    // Runs each read as soon as the writes before it have been applied.
    const observe: WriteObserver = (appliedCount, find) => {
      while (reads[readResults.length]?.position === appliedCount)
        try {
          readResults.push(values.findMany(reads[readResults.length]!.step.keys, find, reserveMore));
        } catch (error) {
          readResults.push(error instanceof DcacheError ? error : undefined);
        }
      if (session && appliedCount === writes.length) this.#recentReads.add(session, readResults);
    };
    const commands = writes.map(({ command }) => command as TransactionWrite);
    const command = { type: CommandType.transaction, checks: [], writes: commands, session };
    const reply = await new Promise<Reply>((resolve, reject) =>
      submitTo(this.#handler)(
        command,
        { resolve, reject, observe: reads.length > 0 ? observe : undefined },
        callContextOf(call),
      ),
    );
    checkSessionReply(reply);
    if (reply.results?.length !== writes.length)
      throw new DcacheError(
        'unknown-outcome',
        "this batch's session and sequence number were already used for different writes",
      );

    for (const [at, step] of writes.entries()) step.resolve(reply.results[at]!);
    // A deduplicated retry is not applied again, so its reads have not run. Use the first attempt's results.
    const results = readResults.length > 0 || !session ? readResults : this.#recentReads.get(session, reserveMore);
    for (const [at, { step }] of reads.entries()) this.#settleRead(step, results[at]);
  }

  #settleRead(step: ReadStep, result: ReadResult): void {
    if (!result) return step.skip();
    if (result instanceof DcacheError) return step.reject(result);
    for (const found of result) this.#observeRead(found !== undefined);
    step.resolve(result);
  }

  /**
   * Runs a batch that has only reads, or any batch if an external engine stores the data. The engine runs a group of
   * steps concurrently, and keeps their order for each key.
   */
  async #runInGroups({ steps, session, isRetry, call }: Batch): Promise<void> {
    const { deadlineMs, caller } = callContextOf(call);
    const reserveMore = createMemoryReserver(call);
    const order = { hasDuplicate: false };
    const reads = new Map<ReadStep, readonly (Found | undefined)[]>();
    const failures: unknown[] = [];
    let mayHaveWritten = false;
    const overtaken = isRetry && session ? await this.#findOvertaken(steps, session) : undefined;
    const runStep = async (step: Step, at: number, isAlone: boolean): Promise<void> => {
      try {
        if (call.cancelled) throw new DcacheError('timeout', 'the client cancelled the batch');
        if (overtaken?.has(step))
          step.reject(new DcacheError('no-leader', 'the engine rejected this write, and ran a later write of its key'));
        else if (isWrite(step)) {
          const stamp = session && stampOfStep(session, at);
          const reply = await this.#handler.write({ ...step.command, session: stamp } as Command, {
            deadlineMs,
            caller,
            order,
            isRepeat: isRetry,
          });
          // The session concerns the whole batch.
          if (reply.type === ReplyType.sessionExpired) checkSessionReply(reply);
          step.resolve(reply);
          mayHaveWritten = true;
        } else if (isRetry) {
          // The first attempt may have applied later writes, which this read must not see.
          step.skip();
        } else {
          // A read can be repeated after it has reserved memory, so it may reserve only if no other step is running.
          const admit = isAlone ? (bytes: number) => call.admit(bytes) : undefined;
          const found = await this.#handler.readMany(step.keys, {
            level: step.level,
            deadlineMs,
            caller,
            admit,
            order,
          });
          reserveMore(found.reduce((sum, entry) => sum + (entry?.value.length ?? 0), 0));
          reads.set(step, found);
        }
      } catch (thrown) {
        const { code } = toDcacheError(thrown);
        mayHaveWritten ||= code === 'unknown-outcome';
        // Skip a read if there is no memory for its result. That failure is not thrown as a `DcacheError`.
        const isSkippedRead = !isWrite(step) && !(thrown instanceof DcacheError);
        if (callErrors.includes(code)) step.reject(thrown);
        else if (isSkippedRead) step.skip();
        else failures.push(thrown);
      }
    };
    for (let start = 0; start < steps.length && failures.length === 0;) {
      const group = steps.slice(start, this.#handler.values ? start + 1 : groupEnd(steps, start));
      await Promise.all(group.map((step, at) => runStep(step, start + at, group.length === 1)));
      start += group.length;
    }
    if (failures.length > 0) {
      if (!mayHaveWritten) throw failures[0];
      throw new DcacheError('unknown-outcome', `the batch was interrupted (${toDcacheError(failures[0]).code})`);
    }
    // Another copy of this batch may have applied later writes before a read ran.
    for (const [step, found] of reads)
      if (order.hasDuplicate) step.skip();
      else step.resolve(found);
  }

  /** Finds the writes that an earlier attempt did not run, although it ran a later write of one of their keys. */
  async #findOvertaken(steps: readonly Step[], session: SessionStamp): Promise<ReadonlySet<Step>> {
    // The earlier attempt may run between two probes. Probing later writes first keeps it from looking out of order.
    const probes = [...steps.entries()].reverse().map(async ([at, step]) => {
      if (!isWrite(step)) return undefined;
      const command = { ...step.command, session: stampOfStep(session, at) } as Command;
      const reply = await this.#handler.write(command, { isProbe: true }).catch((error) => {
        if (!callErrors.includes(toDcacheError(error).code)) throw error;
      });
      const names = (changedKeysOf(command) as readonly Uint8Array[]).map((key) => fromLatin1(key));
      return { step, names, hasRun: reply?.type === ReplyType.ok };
    });
    const written = new Set<string>();
    const overtaken = new Set<Step>();
    for (const probe of await Promise.all(probes))
      if (probe?.hasRun) for (const name of probe.names) written.add(name);
      else if (probe?.names.some((name) => written.has(name))) overtaken.add(probe.step);
    return overtaken;
  }
}

/** Returns the end of the group of concurrent steps that begins at `start`. */
function groupEnd(steps: readonly Step[], start: number): number {
  let keyCount = 0;
  for (let at = start; at < steps.length; at++) {
    const step = steps[at]!;
    if (!isWrite(step)) keyCount += step.keys.length;
    if (keyCount > maxConcurrentKeys) return Math.max(at, start + 1);
  }
  return steps.length;
}

function isWrite(step: Step): step is WriteStep {
  return 'command' in step;
}

/**
 * Returns a function that reserves `bytes` more memory for the response. That function throws if the memory is not
 * available, or if the total would exceed `maxManyBytes`.
 */
function createMemoryReserver(call: UnaryCall): (bytes: number) => void {
  let total = 0;
  return (bytes) => {
    if (total + bytes > maxManyBytes) throw new RangeError('the response has reached its size limit');
    call.admit(total + bytes);
    total += bytes;
  };
}

/**
 * Returns the memory to reserve for the reads, or throws `too-large` so that the client splits the batch. The client
 * cannot split a retry, whose writes may have been applied. A retry therefore runs, and skips the reads that do not fit.
 */
function checkExpectedBytes(steps: readonly Step[], values: ValueReader, isRetry: boolean): number {
  const writtenSizes = new TextMap<number>();
  for (const { command } of steps.filter(isWrite)) {
    const writes = command.type === CommandType.setMany ? command.sets : [command];
    for (const write of writes) {
      if (!('value' in write)) continue;
      const keyText = fromLatin1(write.key);
      writtenSizes.set(keyText, Math.max(writtenSizes.get(keyText) ?? 0, write.value.length));
    }
  }
  let bytes = 0;
  for (const step of steps) {
    if (isWrite(step)) continue;
    for (const key of step.keys) bytes += Math.max(values.sizeOf(key), writtenSizes.get(fromLatin1(key)) ?? 0);
  }
  if (bytes <= maxExpectedBytes || isRetry) return Math.min(bytes, maxExpectedBytes);
  throw new DcacheError(
    'too-large',
    `the batch would read ${bytes} bytes, but the limit is ${maxExpectedBytes}; nothing was done; split it into smaller batches`,
  );
}
