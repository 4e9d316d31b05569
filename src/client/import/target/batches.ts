import { type KeyHead, type RequestArguments, ServerError, type ServerReply } from '#protocol';
import { ClientError } from '../../errors/errors.ts';
import type { Direction } from '../report/direction.ts';
import type { Report } from '../report/report.ts';
import type { Target } from './target.ts';

/** A key that is being written to the target. */
export interface OutgoingKey extends KeyHead {
  /** Whether the report counts it as imported. */
  isCounted: boolean;
  /** Whether one of its writes has failed, in which case the remaining writes are dropped. */
  hasFailed: boolean;
}

export interface Write {
  readonly args: RequestArguments;
  /** The item count that the command must return. Any other reply fails the key. */
  readonly expectedReply?: number;
  /** Matches the error that the write returns if an earlier attempt was applied. */
  readonly alreadyAppliedPattern?: RegExp;
  /** The data loss to report if the reply is an empty list. */
  readonly lossIfEmpty?: string;
}

/** A list of writes. Each write's `owner` is the key that it belongs to. */
type Batch = { readonly owner: OutgoingKey; readonly write: Write }[];

const maxBatchCommands = 1_000;
const maxBatchBytes = 524_288;
const argumentOverheadBytes = 16;

/**
 * Sends writes in batches. Only one batch is in flight while the next is collected, so retries preserve the order.
 * After each batch, it reports and deletes the keys whose writes failed, and removes any default TTL that the cluster
 * has added.
 */
export class Batches {
  readonly #target: Target;
  readonly #report: Report;
  readonly #fullBatches: Batch[] = [];
  #current: Batch = [];
  #currentBytes = 0;
  #sending: Promise<void> = Promise.resolve();

  constructor(target: Target, report: Report) {
    this.#target = target;
    this.#report = report;
  }

  /** Adds writes to the same batch, so that they are always retried together. */
  add(owner: OutgoingKey, writes: readonly Write[]): void {
    for (const write of writes) {
      this.#current.push({ owner, write });
      for (const arg of write.args) this.#currentBytes += arg.length + argumentOverheadBytes;
    }
    if (this.#current.length >= maxBatchCommands || this.#currentBytes >= maxBatchBytes) this.#sealBatch();
  }

  /** Sends the full batches in order. Resolves once the last one is in flight, without waiting for its replies. */
  async advance(): Promise<void> {
    for (const batch of this.#fullBatches.splice(0)) {
      await this.#sending;
      this.#sending = this.#send(batch);
      // Avoid an unhandled rejection. The next `advance` or `flush` reports the failure.
      this.#sending.catch(() => {});
    }
  }

  /** Waits until all writes are applied. */
  async flush(): Promise<void> {
    this.#sealBatch();
    await this.advance();
    await this.#sending;
  }

  #sealBatch(): void {
    if (this.#current.length > 0) this.#fullBatches.push(this.#current);
    this.#current = [];
    this.#currentBytes = 0;
  }

  /** Sends a batch. A key with a failed write is reported as skipped and deleted from the target. */
  async #send(queuedWrites: Batch): Promise<void> {
    const batch = queuedWrites.filter(({ owner }) => !owner.hasFailed);
    const replies = await this.#run(batch);
    const failedKeys: OutgoingKey[] = [];
    for (const [at, { owner, write }] of batch.entries()) {
      const reply = replies[at]!;
      if (write.lossIfEmpty && Array.isArray(reply) && reply.length === 0)
        this.#report.partial.add(owner, write.lossIfEmpty);
      const fault = owner.hasFailed ? undefined : faultOf(write, reply);
      if (fault === undefined) continue;
      owner.hasFailed = true;
      if (owner.isCounted) this.#report.keys--;
      this.#report.skipped.add(owner, fault);
      failedKeys.push(owner);
    }
    // Do not leave a partial value behind.
    await this.#run(commandForEach(failedKeys, 'DEL'));
    await this.#removeDefaultTtl(batch);
  }

  /** Removes the TTL that a cluster with `--default-ttl` has given to keys that had none in the source. */
  async #removeDefaultTtl(batch: Batch): Promise<void> {
    const isPermanent = ({ owner }: Batch[number]): boolean =>
      owner.expiresAtMs === 0 && owner.isCounted && !owner.hasFailed;
    const sample = batch.findLast(isPermanent);
    // Stop if the batch has no key without a TTL. Otherwise, test one such key first: a `PTTL` of -1 means that the
    // cluster has no default TTL.
    if (!sample) return;
    const [sampleTtlMs] = await this.#run(commandForEach([sample.owner], 'PTTL'));
    if (sampleTtlMs === -1) return;
    await this.#run(commandForEach([...new Set(batch.filter(isPermanent).map(({ owner }) => owner))], 'PERSIST'));
  }

  /** Runs each write in the database of its key. */
  async #run(batch: Batch): Promise<ServerReply[]> {
    const replies = await this.#target.write(
      batch.map(({ owner, write }) => ({ database: owner.database, args: write.args })),
    );
    for (const reply of replies) if (reply instanceof ServerError) throwIfFatal(reply, this.#report.direction);
    return replies;
  }
}

function commandForEach(owners: readonly OutgoingKey[], command: string): Batch {
  return owners.map((owner) => ({ owner, write: { args: [command, owner.key] } }));
}

/** Describes why a write failed, or returns undefined if it succeeded. */
function faultOf({ expectedReply, alreadyAppliedPattern }: Write, reply: ServerReply): string | undefined {
  if (reply instanceof ServerError) return alreadyAppliedPattern?.test(reply.message) ? undefined : reply.message;
  return expectedReply === undefined || reply === expectedReply
    ? undefined
    : `expected ${expectedReply} items, got ${String(reply)}`;
}

/** Throws if the error would also affect all remaining keys. */
function throwIfFatal({ message }: ServerError, direction: Direction): void {
  const stop = (code: ClientError['code'], advice: string): never => {
    throw new ClientError(code, `the ${direction.verb} is incomplete: ${message}; ${advice}`);
  };
  if (message.startsWith('OOM')) stop('full', direction.memoryAdvice);
  if (message.startsWith('MISCONF')) stop('disk-full', 'free up disk space, then retry with --replace');
  if (message.startsWith('NOPERM')) stop('forbidden', direction.accessAdvice);
}
