import { fromLatin1 } from '@dcache/base';
import {
  DcacheError,
  hasEarlierForm,
  type JobResult,
  nullArray,
  ReplyReader,
  RespEncoded,
  type RespReply,
  toReply,
} from '@dcache/protocol/commands';
import { nameOf } from '@dcache/state';
import type { RespServer, WaitPlan } from '../command/command.js';
import type { Job } from '../command/job.js';
import { notRun } from './job-queue.js';
import { commandOf } from './job-step.js';

type Send = (job: Job) => Promise<JobResult | DcacheError>;

/**
 * Gives jobs to a leader of version 0.2.0, which runs one plain command or transaction at a time. What it does not run, this node
 * runs with checks. These fail again and again on a busy queue, so waits and parts are sent as plain jobs.
 */
export class EarlierLeader {
  readonly #server: () => RespServer;
  readonly #send: Send;
  /** What wakes the waiting jobs, by the names of their keys. */
  readonly #wakers = new Map<string, Set<() => void>>();
  #stopListening: (() => void) | undefined;

  constructor(server: () => RespServer, send: Send) {
    this.#server = server;
    this.#send = (job) => (hasEarlierForm(job) ? send({ ...job, isEarlier: true }) : Promise.resolve(notRun));
  }

  /** Runs the first step. A wait that has found nothing ends with `nullArray` when it should look again. */
  run(job: Job): Promise<JobResult | DcacheError> {
    const { kind, commands } = job.steps[0]!;
    if (kind === 'part') return this.#runWhole(job);
    const command = kind === 'wait' ? commandOf(commands[0]!.args, this.#server()) : undefined;
    const plan = command?.kind === 'change' ? command.toPlan?.(commands[0]!.args) : undefined;
    return plan ? this.#wait(job, plan) : this.#send(job);
  }

  /** Lets all waiting jobs look again. */
  wakeAll(): void {
    for (const name of this.#wakers.keys()) this.#wake(name);
  }

  async #runWhole(job: Job): Promise<JobResult | DcacheError> {
    const result = await this.#send({ ...job, steps: [{ ...job.steps[0]!, kind: 'single' }] });
    if (result instanceof DcacheError) return result.code === 'too-large' ? notRun : result;
    const [outcome] = result.outcomes;
    return outcome instanceof RespEncoded ? { outcomes: [[decoded(outcome), 1]] } : result;
  }

  async #wait(job: Job, { keys, giveBack }: WaitPlan): Promise<JobResult | DcacheError> {
    const stop = job.stop!;
    let wake!: () => void;
    const woken = new Promise<void>((resolve) => {
      wake = resolve;
    });
    stop.onStop = wake;
    const forget = this.#listen(keys.map(nameOf), wake);
    try {
      // In a transaction, the command does not wait. RESP3 shows which parts of the reply are scores.
      const steps = [{ ...job.steps[0]!, kind: 'transaction' as const }];
      const result = await this.#send({ ...job, steps, version: giveBack ? 3 : job.version, stop: undefined });
      if (result instanceof DcacheError || !Array.isArray(result.outcomes[0])) return result;
      const [reply] = result.outcomes[0] as readonly RespReply[];
      if (!(reply instanceof RespEncoded)) return { outcomes: [reply] };
      if (!isNull(reply)) return { outcomes: [giveBack ? decoded(reply) : reply] };
      if (!stop.isStopped) await woken;
      return { outcomes: [nullArray] };
    } finally {
      forget();
    }
  }

  /** Returns the function that ends it. */
  #listen(names: readonly string[], wake: () => void): () => void {
    const wakers = this.#wakers;
    for (const name of names) wakers.set(name, (wakers.get(name) ?? new Set()).add(wake));
    this.#stopListening ??= this.#server().cache.listen(({ key }) =>
      key.length === 0 ? this.wakeAll() : this.#wake(nameOf(key)),
    );
    return () => {
      for (const name of names) if (wakers.get(name)?.delete(wake) && wakers.get(name)!.size === 0) wakers.delete(name);
      if (wakers.size > 0) return;
      this.#stopListening?.();
      this.#stopListening = undefined;
    };
  }

  #wake(name: string): void {
    for (const wake of this.#wakers.get(name) ?? []) wake();
  }
}

function isNull({ parts, bytes }: RespEncoded): boolean {
  return bytes <= 5 && /^(_|[*$]-1)\r/.test(fromLatin1(parts[0]!));
}

function decoded({ parts }: RespEncoded): RespReply {
  const reader = new ReplyReader();
  reader.push(Buffer.concat(parts));
  return toReply(reader.next()!);
}
