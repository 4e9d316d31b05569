import { DcacheError, type Reply, type RespReply } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../command/command.js';
import { isUnavailable } from '../syntax/errors.js';
import { type JobHints, runJob } from './job-run.js';
import { endWith, readAlone, readTogether } from './reads.js';
import { maxRunBytes, RunPlan } from './run-plan.js';
import { classify, momentOf, Step, type StepOwner } from './step.js';
import { waitFor } from './waits.js';
import { WriteRun, writeAlone } from './write-run.js';

/** Maximum number of steps that wait. */
const maxSteps = 256;
const noResults: readonly Reply[] = [];

/** The error of a command behind one that has failed. A write would overtake it, and a read would wait for a leader again. */
export const overtaking = (): DcacheError =>
  new DcacheError(
    'no-leader',
    'the cluster was not available for an earlier command of this pipeline, so this one was not run; send both again',
  );

/** Whether a step can change entries. */
function mayWrite({ command, members }: Step): boolean {
  return members?.some(mayWrite) ?? (command.kind === 'write' || command.kind === 'change');
}

/** Whether a read would have to wait for a leader now. */
export function lacksLeader(server: RespServer): boolean {
  try {
    return server.hasCache && server.cache.jobs?.leader === 'none' && !server.cache.findNow();
  } catch {
    // The read gets this error at once.
    return false;
  }
}

/** Whether a step has failed in such a way that the rest of its pipeline must fail, too. */
function failsPipeline(step: Step): boolean {
  const { error, owner } = step;
  return error !== undefined && isUnavailable(error) && (mayWrite(step) || lacksLeader(owner.client.server));
}

/**
 * The commands of one connection that wait or run, in their order (ADR 114). One part of them runs at a time: consecutive reads, a
 * run, a job, or a command that needs to be alone.
 */
export class StepQueue {
  readonly #onPartEnd: () => void;
  readonly #hints: JobHints = { replyBytes: 0 };
  #steps: Step[] = [];
  #bytes = 0;
  /** The largest value that a write of the last run has returned, in bytes. */
  #valueBytes = 0;
  /** The number of steps that run one by one, because the leader has refused them together. */
  #singles = 0;
  /** Whether a part runs. */
  isRunning = false;
  /** A step has failed because the cluster is not available. The connection resets this. */
  hasFailed = false;

  /** `onPartEnd` is called when a part ends later than `runPart` returns. It must not throw. */
  constructor(onPartEnd: () => void) {
    this.#onPartEnd = onPartEnd;
  }

  get first(): Step | undefined {
    return this.#steps[0];
  }

  /** Whether another step may follow now. Commands behind one that waits for items may never run. */
  get hasRoom(): boolean {
    const last = this.#steps.at(-1);
    return (
      !last ||
      (this.#steps.length < maxSteps && this.#bytes < maxRunBytes && !(last.kind === 'alone' && last.asked.canWait))
    );
  }

  add(step: Step): void {
    // An array that grows begins with room for 17 items.
    if (this.#steps.length === 0) this.#steps = [step];
    else this.#steps.push(step);
    this.#bytes += step.bytes;
  }

  /** Removes and returns the steps. Only allowed while no part runs. */
  clear(): readonly Step[] {
    this.#bytes = 0;
    return this.#steps.splice(0);
  }

  /** Starts the next part. There must be a step, and no part may run. */
  runPart(): void {
    const { client } = this.#steps[0]!.owner;
    if (client.hasPublished && this.#steps.some(mayWrite)) {
      client.hasPublished = false;
      const confirmed = client.server.relay.confirm?.();
      if (confirmed) return this.#await(confirmed);
    }
    const steps = this.#singles > 0 ? this.#steps.slice(0, 1) : this.#steps;
    this.#singles = Math.max(0, this.#singles - 1);
    const first = steps[0]!;
    if (first.kind === 'alone') return this.#await(runAlone(first));
    if (first.kind === 'write' && steps.length === 1 && !first.members) return this.#write(steps);
    if (first.kind === 'engine') return this.#await(Promise.all(leading(steps, 'engine').map(runAlone)));
    const reads = leading(steps, 'read');
    const next = steps[reads.length]?.kind;
    if (next !== 'write' && next !== 'job') return this.#await(readTogether(reads));
    const plan = new RunPlan(this.#valueBytes);
    if (steps.length > 1 || first.members) while (plan.count < steps.length && plan.takes(steps[plan.count]!));
    if (reads.length > 0 && plan.count <= reads.length) return this.#await(readTogether(reads));
    const part = plan.count === steps.length || steps.length === 1 ? steps : steps.slice(0, plan.count);
    if (!plan.isJob && first.kind !== 'job') return this.#write(part);
    this.isRunning = true;
    const fail = (error: unknown): void => {
      for (const step of part) if (!step.isDone) step.fail(error);
    };
    this.#await(runJob(part, this.#hints).catch(fail));
  }

  #write(steps: readonly Step[]): void {
    this.isRunning = true;
    new WriteRun(steps, this.#written).start();
  }

  readonly #written = (reply: Reply | undefined): void => {
    if (reply) {
      this.#valueBytes = reply.value?.length ?? 0;
      for (const { value } of reply.results ?? noResults)
        if (value) this.#valueBytes = Math.max(this.#valueBytes, value.length);
    } else if (!this.#steps[0]!.isDone) this.#singles = this.#steps.length;
    this.#resume();
  };

  /** As in Redis, the clients of this node that track keys get their invalidations before a writer gets its reply. */
  readonly #resume = (): void => {
    const { revision, server } = this.#steps[0]!.owner.client;
    const isBehind = server.tracking.clients > 0 && server.hasCache && server.cache.revision < revision;
    if (isBehind) server.cache.look({ level: 'linearizable' }, () => {}).then(this.#end, this.#end);
    else this.#end();
  };

  readonly #end = (): void => {
    this.#dropEnded();
    this.#onPartEnd();
  };

  #await(part: Promise<unknown> | undefined): void {
    this.isRunning = true;
    if (part) void part.then(this.#resume);
    else this.#dropEnded();
  }

  #dropEnded(): void {
    this.isRunning = false;
    const steps = this.#steps;
    let hasFailed = false;
    this.#steps = [];
    this.#bytes = 0;
    for (const step of steps) {
      if (step.isDone) hasFailed ||= failsPipeline(step);
      else if (hasFailed && (mayWrite(step) || lacksLeader(step.owner.client.server))) step.fail(overtaking());
      else this.add(step);
    }
    this.hasFailed ||= hasFailed;
  }
}

function leading(steps: readonly Step[], kind: Step['kind']): readonly Step[] {
  const end = steps.findIndex((step) => step.kind !== kind);
  return end === -1 ? steps : steps.slice(0, end);
}

/** Returns a promise if the step has to wait. */
function runAlone(step: Step): Promise<void> | undefined {
  const { command, args, members } = step;
  try {
    const plan = step.run || !('toPlan' in command) ? undefined : command.toPlan?.(args);
    let reply: RespReply | Promise<RespReply>;
    if (step.run) reply = step.run();
    else if (plan) reply = waitFor(step, plan);
    else reply = command.kind === 'write' && !members ? writeAlone(step) : readAlone(step);
    if (reply instanceof Promise) return endWith(step, reply);
    step.end(reply);
  } catch (error) {
    step.fail(error);
  }
  return undefined;
}

/** Runs a step outside of the queue of a connection. `make` returns it, or a reply. Rejects with a `RespError` or a `DcacheError`. */
export function runStep(
  client: RespClient,
  make: (owner: StepOwner) => Step | RespReply | Promise<RespReply>,
): Promise<RespReply> {
  return new Promise((resolve, reject) => {
    const ended = ({ reply, error }: Step): void => (error === undefined ? resolve(reply) : reject(error));
    const step = make({ client, openRoom: client.openRoom, moment: () => momentOf(client.server), ended });
    if (!(step instanceof Step)) return resolve(step);
    if (step.isDone) return;
    const queue: StepQueue = new StepQueue(() => queue.first && queue.runPart());
    queue.add(step);
    queue.runPart();
  });
}

/** The same for a command. `args` have the keys as the store keeps them. */
export function runCommand(command: RespCommand, args: Arguments, client: RespClient): Promise<RespReply> {
  return runStep(client, (owner) =>
    command.kind === 'session'
      ? command.run(args, client)
      : classify(new Step(owner, command, args, client.database, client.server.tracking.reader(client))),
  );
}
