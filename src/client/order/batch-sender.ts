import { realClock } from '#base';
import { type BatchMethod, type BatchOutcome, cacheServiceV1, v1BatchCall, v1BatchRequest } from '#protocol';
import { stopReason } from '../connection/call-limit.ts';
import type { Caller } from '../connection/caller.ts';
import type { MovedAttempt } from '../connection/link.ts';
import { SharedLimit } from '../connection/shared-limit.ts';
import { batchedError, ClientError, isTransportLimit } from '../errors/errors.ts';
import { unknownOutcome } from '../errors/final-error.ts';
import type { QueuedCall } from './call.ts';
import { SharedReads } from './shared-reads.ts';
import type { Writer } from './writer.ts';

type BatchResponse = ReturnType<typeof cacheServiceV1.batch.responseDeserialize>;

/** How long to stop batching after a server rejects a batch as unsupported. */
const unsupportedBackoffMs = 5_000;
const maxBatchBytes = 4_000_000;
/** After a batch is rejected as too large, batches stay below nginx's default limit of 1 MiB for this long. */
const reducedSizePeriodMs = 60_000;
const reducedBatchBytes = 1_000_000;

/**
 * Sends a batch as one request, and gives each call (a member of the batch) its own result. The request is `stamped`
 * with a session and a sequence number, so the cluster applies it at most once. After a rejection, `maxBytes` and
 * `isSupported` tell the caller to send smaller batches, or no batches, for a while.
 */
export class BatchSender {
  readonly #caller: Caller;
  readonly #writer: Writer;
  #unsupportedUntilMs = 0;
  #reducedUntilMs = 0;

  constructor(caller: Caller, writer: Writer) {
    this.#caller = caller;
    this.#writer = writer;
  }

  get isSupported(): boolean {
    return realClock.monotonicMs() >= this.#unsupportedUntilMs;
  }

  get maxBytes(): number {
    return realClock.monotonicMs() < this.#reducedUntilMs ? reducedBatchBytes : maxBatchBytes;
  }

  /** Returns the calls that had no effect and must be queued again, and settles all others. Never rejects. */
  async send(members: readonly QueuedCall[]): Promise<Set<QueuedCall>> {
    const unsettled = new Set(members);
    const fail = (member: QueuedCall, error: unknown): void => {
      if (unsettled.delete(member)) member.reject(error);
    };
    /** The reads that wait for an earlier attempt, after the other calls have settled. */
    let overtaken: readonly QueuedCall[] = [];
    const moved: MovedAttempt<readonly BatchOutcome[]>[] = [];
    const limits = members.map(({ call }) => call.limit);
    // Each call keeps its own timeout and signal. The callback fails a call that stops while the request is running.
    const sharedLimit = new SharedLimit(limits, this.#writer.isUnavailable, (at, error) => {
      const member = members[at]!;
      if (overtaken.includes(member)) member.reject(error);
      else fail(member, member.call.isWrite ? unknownOutcome(error, 'stamped') : error);
    });
    const end = (): void => {
      sharedLimit.end();
      for (const { cancel } of moved) cancel();
    };
    let outcomes: readonly BatchOutcome[] = [];
    try {
      outcomes = await this.#request(members, sharedLimit, moved);
    } catch (thrown) {
      const error = thrown as ClientError;
      if (isTransportLimit(error)) this.#reducedUntilMs = realClock.monotonicMs() + reducedSizePeriodMs;
      if (error.code === 'unsupported' && unsettled.size > 0)
        this.#unsupportedUntilMs = realClock.monotonicMs() + unsupportedBackoffMs;
      if (error.code !== 'unknown-outcome') {
        for (const member of unsettled)
          if (!this.#prepareRequeue(member, members.length, error, sharedLimit)) fail(member, error);
        end();
        return unsettled;
      }
      // The writes may have been applied, so they cannot be requeued. The reads are handled below.
      for (const member of unsettled) if (member.call.isWrite) fail(member, error);
    }
    // An outcome's `case` is either the call's method or `error`. It is missing for a read that the server skipped.
    // Such a read is resent in its own request, unless it could observe a later write from this batch.
    const hasAllResults = outcomes.length > 0 && outcomes.every((outcome) => outcome.case);
    if (!hasAllResults) overtaken = overtakenReads(members, outcomes).filter((read) => unsettled.delete(read));
    if (overtaken.length === 0) end();
    else void this.#recoverReads(overtaken, members, moved).then(end);
    for (const [at, outcome] of outcomes.entries()) {
      const member = members[at]!;
      if (!outcome.case) member.maxCalls = 1;
      else if (unsettled.delete(member)) settle(member, outcome, sharedLimit.address);
    }
    return unsettled;
  }

  /**
   * Settles reads whose results exist only on the server that applied the batch first. That server may merely have
   * paused, so the reads wait for its response. Never rejects.
   */
  async #recoverReads(
    reads: readonly QueuedCall[],
    members: readonly QueuedCall[],
    attempts: readonly MovedAttempt<readonly BatchOutcome[]>[],
  ): Promise<void> {
    const lostReads = new Set(reads);
    const recover = (outcomes: readonly BatchOutcome[]): void => {
      for (const [at, outcome] of outcomes.entries())
        if (outcome.case && outcome.case !== 'error' && lostReads.delete(members[at]!))
          settle(members[at]!, outcome, '');
    };
    await Promise.allSettled(attempts.map(({ response }) => response.then(recover)));
    for (const read of lostReads) read.reject(stopReason(read.call.limit, this.#caller.closing) ?? lostReadError());
  }

  /** Sends the request, and returns one outcome per call. Adds the attempts that are moved away to `moved`. */
  async #request(
    members: readonly QueuedCall[],
    sharedLimit: SharedLimit,
    moved: MovedAttempt<readonly BatchOutcome[]>[],
  ): Promise<readonly BatchOutcome[]> {
    const sharedReads = new SharedReads(members.map(({ call }) => call));
    const calls = sharedReads.sentCalls;
    const parts = calls.map((call) =>
      v1BatchCall(call.method as BatchMethod, call.toRequest(), call.limit.span?.metadata),
    );
    const writtenKeys = calls.flatMap(({ isWrite, names }) => (isWrite ? names : []));
    const toOutcomes = ({ results }: BatchResponse): readonly BatchOutcome[] => {
      const outcomes = results.map(({ response }) => response);
      const matches = ({ case: name }: BatchOutcome, at: number): boolean =>
        name ? name === 'error' || name === calls[at]!.method : !calls[at]!.isWrite;
      if (outcomes.length === calls.length && outcomes.every(matches)) return sharedReads.distribute(outcomes);
      throw unknownOutcome(new Error(`${sharedLimit.address}: the response does not match the batch`), 'stamped');
    };
    const keepAttempt = (attempt: MovedAttempt<BatchResponse>): void => {
      const response = attempt.response.then(toOutcomes);
      // Most of these attempts are cancelled, and nothing waits for them.
      response.catch(() => {});
      moved.push({ ...attempt, response });
    };
    const onMoved = calls.some(({ isWrite }) => !isWrite) ? keepAttempt : undefined;
    const response = await this.#writer.write(writtenKeys, sharedLimit.initial, (stamp) => {
      const request = v1BatchRequest(parts, stamp);
      // Called when an attempt may have been applied, but its response did not arrive.
      const onDoubt = () => {
        request.attempt = { case: 'retry', value: true };
        return sharedLimit.extend();
      };
      return this.#caller.call(cacheServiceV1.batch, request, 'leader', 'stamped', sharedLimit.initial, {
        onDoubt,
        onMoved,
      });
    });
    return toOutcomes(response);
  }

  /**
   * Returns whether to requeue a call after its batch failed without effect. Another call may have caused the error, so
   * the call's batch size limit is usually reduced as well.
   */
  #prepareRequeue(member: QueuedCall, batchSize: number, { code }: ClientError, sharedLimit: SharedLimit): boolean {
    if (code === 'unavailable' && sharedLimit.mayHaveGivenUp) return sharedLimit.canResend(member.call.limit);
    member.maxCalls = code === 'too-large' ? Math.ceil(batchSize / 2) : 1;
    return !member.call.isWrite || ['too-large', 'unsupported', 'disk-full', 'bad-argument'].includes(code);
  }
}

function settle(member: QueuedCall, outcome: BatchOutcome, address: string): void {
  const { toResult } = member.call;
  if (outcome.case === 'error') member.reject(batchedError(outcome.value, address));
  else member.resolve(toResult ? toResult(outcome.value as never) : outcome.value);
}

/**
 * Finds reads that got no result but cannot be retried, because they could observe a later write from the same batch.
 * `outcomes` is empty if the response was lost.
 */
function overtakenReads(members: readonly QueuedCall[], outcomes: readonly BatchOutcome[]): QueuedCall[] {
  const valueChangedKeys = new Set<string>();
  const ttlChangedKeys = new Set<string>();
  const overtaken: QueuedCall[] = [];
  // Walk backward, so that the two sets hold the keys of the writes that follow the current call.
  for (let at = members.length - 1; at >= 0; at--) {
    const { call } = members[at]!;
    const outcome = outcomes[at];
    const isOvertaken = (name: string) => valueChangedKeys.has(name) || (ttlChangedKeys.has(name) && !call.isValueOnly);
    if (!call.isWrite) {
      if (!outcome?.case && call.names.some(isOvertaken)) overtaken.push(members[at]!);
      continue;
    }
    // Skip writes that changed nothing. Revision 0 means that the key did not exist.
    if (outcome?.case === 'error' || (outcome?.value as { revision?: bigint })?.revision === 0n) continue;
    // A touch does not change the value, unless the key can expire before a repeated read has finished.
    const { ttlMs, noTtl } = call.toRequest() as { ttlMs: bigint; noTtl: boolean };
    const keepsValue =
      call.method === 'touch' && (noTtl || members.every((member) => ttlMs > member.call.limit.timeoutMs));
    for (const name of call.names) (keepsValue ? ttlChangedKeys : valueChangedKeys).add(name);
  }
  return overtaken;
}

function lostReadError(): ClientError {
  const message = 'the result of this read was lost, and a later write from this client may have changed the key';
  return new ClientError('unavailable', `${message}; read the key again`, { reason: 'no-answer' });
}
