import { DcacheError, type Reply, type RespReply, type WriteOrder } from '@dcache/protocol/commands';
import type { Arguments, RespClient, RespCommand, RespServer } from '../command/command.js';
import { isOfOneWrite, isUnavailable } from '../syntax/errors.js';
import { type JobHints, runJob } from './job-run.js';
import { endWith, readAlone, readTogether } from './reads.js';
import { maxRunBytes, RunPlan } from './run-plan.js';
import { classify, Moment, Step, type StepOwner } from './step.js';
import { waitFor } from './waits.js';
import { WriteRun, writeAlone } from './write-run.js';

/** Maximum number of steps that wait or run. */
const maxSteps = 256;
/** Maximum number of runs on their way. More of them would be smaller, and each can cost a round of Raft. */
const maxRuns = 16;
/** No run follows others that have had no reply for this time, in milliseconds. If they fail, their errors wait for it. */
const maxSilentMs = 250;
const noSteps: readonly Step[] = [];
const ignore = (): void => {};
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
 * run, a job, or a command that needs to be alone. Only runs follow each other without waiting, and reads begin their barrier (ADR 130).
 */
export class StepQueue {
  readonly #onPartEnd: () => void;
  readonly #hints: JobHints = { replyBytes: 0 };
  /** The steps of the parts that run, and the number of these parts. */
  #started: readonly Step[] = noSteps;
  #parts = 0;
  #waiting: Step[] = [];
  #bytes = 0;
  /** The largest value that a write of the last run has returned, in bytes. */
  #valueBytes = 0;
  /** The number of steps that run one by one, because the leader has refused them together. */
  #singles = 0;
  /** That of the last run, while it is on its way, and the time at which a run last began alone or ended. */
  #order: WriteOrder | undefined;
  #movedMs = 0;
  /** Whether `runPart` may be called although a part runs. */
  mayOverlap = false;
  /** Commands have arrived while others ran, as with several callers on one connection. */
  isShared = false;
  /** A run has failed. The replies wait until the runs behind it have ended, too. */
  isBroken = false;
  /** A step has failed because the cluster is not available. The connection resets this. */
  hasFailed = false;

  /** `onPartEnd` is called when a part ends later than `runPart` returns. It must not throw. */
  constructor(onPartEnd: () => void) {
    this.#onPartEnd = onPartEnd;
  }

  get isRunning(): boolean {
    return this.#parts > 0;
  }

  get first(): Step | undefined {
    return this.#parts > 0 ? this.#started[0] : this.next;
  }

  /** The first step that waits. */
  get next(): Step | undefined {
    return this.#waiting.length > 0 ? this.#waiting[0] : undefined;
  }

  /** Whether another step may follow now. Commands behind one that waits for items may never run. */
  get hasRoom(): boolean {
    const { length } = this.#waiting;
    if (this.#started.length + length >= maxSteps || this.#bytes >= maxRunBytes) return false;
    const last = length > 0 ? this.#waiting[length - 1]! : undefined;
    return !(last?.kind === 'alone' && last.asked.canWait);
  }

  add(step: Step): void {
    // An array that grows begins with room for 17 items.
    if (this.#waiting.length === 0) this.#waiting = [step];
    else this.#waiting.push(step);
    this.#bytes += step.bytes;
  }

  /** Removes and returns the steps. Only allowed while no part runs. */
  clear(): readonly Step[] {
    this.#bytes = 0;
    return this.#waiting.splice(0);
  }

  /** Starts the next part. There must be a step that waits. Returns false if it must wait for the parts that run. */
  runPart(): boolean {
    if (this.#parts > 0) return this.#follow();
    const steps = this.#singles > 0 ? this.#waiting.slice(0, 1) : this.#waiting;
    const first = steps[0]!;
    const { client } = first.owner;
    if (client.hasPublished && this.#waiting.some(mayWrite)) {
      client.hasPublished = false;
      const confirmed = client.server.relay.confirm?.();
      // The step has not ended afterwards, so it waits again.
      if (confirmed) return this.#start(1, () => confirmed);
    }
    if (this.#singles > 0) this.#singles--;
    if (first.kind === 'alone') return this.#start(1, () => runAlone(first));
    if (first.kind === 'write' && steps.length === 1 && !first.members) return this.#write(1);
    if (first.kind === 'engine')
      return this.#start(leading(steps, 'engine'), (part) => Promise.all(part.map(runAlone)));
    const reads = leading(steps, 'read');
    const next = steps[reads]?.kind;
    if (next !== 'write' && next !== 'job') return this.#read(reads);
    const plan = new RunPlan(this.#valueBytes);
    const count = steps.length > 1 || first.members ? plan.take(steps) : 1;
    if (count <= reads) return this.#read(reads);
    if (!plan.isJob && first.kind !== 'job') return this.#write(count);
    return this.#start(count, (part) =>
      runJob(part, this.#hints).catch((error: unknown) => {
        for (const step of part) if (!step.isDone) step.fail(error);
      }),
    );
  }

  /** Lets the waiting steps begin behind those that run, as far as that keeps their order. */
  #follow(): boolean {
    const steps = this.#waiting;
    const { server } = steps[0]!.owner.client;
    const order = this.#order;
    if (order && !order.stamp) return false;
    const reads = leading(steps, 'read');
    if (reads === steps.length) {
      const barrier = steps.at(-1)!.early ? undefined : server.cache.beginBarrier?.();
      // If a run takes the reads, the barrier is not used. Its failure must not be an unhandled rejection.
      barrier?.catch(ignore);
      const early = barrier && { barrier, order };
      if (early) for (const step of steps) step.early ??= early;
      return false;
    }
    if (order && this.#parts >= maxRuns) return false;
    if (order && this.#singles === 0 && server.clock.monotonicMs() - this.#movedMs < maxSilentMs) {
      // The rules for the writes of one run also hold for all that are on their way.
      const plan = new RunPlan(this.#valueBytes);
      const writes = this.#started.filter(({ kind }) => kind !== 'read');
      const count = plan.take(writes) === writes.length ? plan.take(steps) : 0;
      if (count > reads && !plan.isJob) return this.#write(count);
    }
    this.mayOverlap = false;
    return false;
  }

  /** Makes a part of the first steps that wait. */
  #take(count: number): readonly Step[] {
    let part = this.#waiting;
    if (count < part.length) part = part.splice(0, count);
    else this.#waiting = [];
    this.#started = this.#parts++ === 0 ? part : [...this.#started, ...part];
    return part;
  }

  /** `run` returns a promise if the part has to wait. */
  #start(count: number, run: (part: readonly Step[]) => Promise<unknown> | undefined): true {
    const running = run(this.#take(count));
    if (running) void running.then(this.#resume);
    else this.#dropEnded();
    return true;
  }

  /** Starts those of the first `count` reads that share their barrier. */
  #read(count: number): true {
    const steps = this.#waiting;
    let shared = 1;
    while (shared < count && steps[shared]!.early === steps[0]!.early) shared++;
    this.mayOverlap = true;
    return this.#start(shared, readTogether);
  }

  #write(count: number): true {
    const part = this.#take(count);
    const { server, tracking } = part[0]!.owner.client;
    // With NOLOOP, invalidations wait for a moment in which the client has no write on its way.
    this.mayOverlap = this.isShared && !tracking?.isNoLoop;
    const order = this.mayOverlap ? { after: this.#order?.stamp, stamp: undefined } : undefined;
    if (order && !order.after) this.#movedMs = server.clock.monotonicMs();
    this.#order = order;
    new WriteRun(part, order, this.#written).start();
    return true;
  }

  readonly #written = (reply: Reply | undefined, error?: unknown): void => {
    if (reply) {
      this.#valueBytes = reply.value?.length ?? 0;
      for (const { value } of reply.results ?? noResults)
        if (value) this.#valueBytes = Math.max(this.#valueBytes, value.length);
    } else {
      this.isBroken = true;
      this.mayOverlap = false;
      if (isOfOneWrite(error)) this.#singles += this.#started.filter(({ isDone }) => !isDone).length;
    }
    this.#resume();
  };

  /** As in Redis, the clients of this node that track keys get their invalidations before a writer gets its reply. */
  readonly #resume = (): void => {
    const { revision, server } = this.#started[0]!.owner.client;
    const isBehind = server.tracking.clients > 0 && server.hasCache && server.cache.revision < revision;
    if (isBehind) server.cache.look({ level: 'linearizable' }, ignore).then(this.#end, this.#end);
    else this.#end();
  };

  readonly #end = (): void => {
    this.#dropEnded();
    this.#onPartEnd();
  };

  /** A part has ended. */
  #dropEnded(): void {
    const started = this.#started;
    let count = 0;
    while (count < started.length && started[count]!.isDone && !failsPipeline(started[count]!)) count++;
    // The last step stays as long as a part runs.
    if (--this.#parts > 0) count = Math.min(count, started.length - 1);
    for (let at = 0; at < count; at++) this.#bytes -= started[at]!.bytes;
    if (this.#parts > 0) {
      this.#started = started.slice(count);
      this.#movedMs = started[0]!.owner.client.server.clock.monotonicMs();
      return;
    }
    this.#started = noSteps;
    this.#order = undefined;
    this.mayOverlap = false;
    this.isBroken = false;
    if (count < started.length) this.#waitAgain([...started.slice(count), ...this.clear()]);
  }

  /** Keeps the steps that have not ended, unless they would overtake one that has failed. */
  #waitAgain(steps: readonly Step[]): void {
    let hasFailed = false;
    for (const step of steps) {
      step.early = undefined;
      if (step.isDone) hasFailed ||= failsPipeline(step);
      else if (hasFailed && (mayWrite(step) || lacksLeader(step.owner.client.server))) step.fail(overtaking());
      else this.add(step);
    }
    this.hasFailed ||= hasFailed;
  }
}

/** The number of steps of one kind at the beginning. */
function leading(steps: readonly Step[], kind: Step['kind']): number {
  let count = 0;
  while (count < steps.length && steps[count]!.kind === kind) count++;
  return count;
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
    const step = make({ client, openRoom: client.openRoom, moment: () => new Moment(client.server), ended });
    if (!(step instanceof Step)) return resolve(step);
    if (step.isDone) return;
    const queue: StepQueue = new StepQueue(() => queue.next && queue.runPart());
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
