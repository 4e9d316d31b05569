/**
 * Callers that share a Redis connection. These runs have many of them, also at the moments of faults:
 * `npm run sim -- --driver --pipelines --seeds 200`.
 */
import { Callers, Line } from '../checker/pipeline-callers.ts';
import { ask } from '../platform/ask.ts';
import { ClientSocket } from '../platform/client-socket.ts';
import { Violation } from '../violation.ts';
import type { ExpiryWorld } from './expiry.ts';
import type { Member } from './member.ts';
import { registers } from './requests.ts';

export interface PipelineWorld extends ExpiryWorld {
  leader(): Member | undefined;
  counted(what: string): void;
}

/** The options of the runs with `--pipelines`. */
export const pipelineRuns = { hasPipelines: true, durationMs: 10_000, faultEveryMs: 1_000 } as const;

/** The events that are counted here. */
export const pipelineEvents: readonly string[] = [
  ...['pipeline checked', 'pipeline with unknown outcome', 'command behind an unanswered one'],
];

/** The longest pauses between the commands of a connection, in milliseconds. A round of Raft takes about four. */
const gapsMs = [1, 3, 3, 10, 60];
/** Some pauses last until a new leader is elected, or until the first command has failed. */
const longGapsMs = [300, 1_500, 7_000];
/** A write with an unknown outcome has this time to appear, in milliseconds. */
const lateWritesMs = 12_000;

export class Pipelines {
  readonly #world: PipelineWorld;
  #count = 0;
  #lastTime = 0;
  /** The number of connections whose last check is still to come. */
  open = 0;

  constructor(world: PipelineWorld) {
    this.#world = world;
  }

  /** Opens a connection to any node, and sends commands for a while. */
  begin(): void {
    const { scheduler, members, leader, renewals, fail, counted } = this.#world;
    const member = (scheduler.chance(0.2) && leader()) || scheduler.pick(members());
    if (member.node === undefined) return;
    const callers = new Callers({
      name: `p${++this.#count}`,
      random: scheduler.random,
      now: this.#now,
      travelTime: 0,
      // Near caches with leases have the registers, and PERSIST does not change them. The fault `comeback` holds back the writes of `union`.
      slowWrite: () => (scheduler.chance(0.7) ? ['PERSIST', scheduler.pick(registers)] : ['DEL', 'union']),
    });
    const before = renewals();
    const judge = (): void => {
      // A cluster that begins again loses the earlier writes.
      const fault = renewals() === before ? callers.judge() : undefined;
      if (fault !== undefined) fail(new Violation('order', `on node ${member.id}, ${fault}`));
    };
    const gapMs = scheduler.pick(gapsMs);
    let isOver = false;
    const endIfDone = (): void => {
      if (isOver || !(socket.isLost || (!callers.hasMore && callers.line.isAnswered))) return;
      isOver = true;
      socket.close();
      judge();
      if (callers.hasUnknown) counted('pipeline with unknown outcome');
      this.#aside(callers);
      scheduler.after(scheduler.between(0, callers.hasUnknown ? lateWritesMs : 100), () => this.#end(callers, judge));
    };
    const socket = new ClientSocket(scheduler, member, (chunk) => callers.line.receive(chunk), endIfDone);
    const send = (): void => {
      if (isOver) return;
      if (scheduler.chance(0.15)) this.#aside(callers);
      socket.send(() => {
        if (!callers.line.isAnswered) counted('command behind an unanswered one');
        return callers.next();
      });
      const maxMs = scheduler.chance(0.05) ? scheduler.pick(longGapsMs) : gapMs;
      if (callers.hasMore) scheduler.after(scheduler.between(0, maxMs), send);
      else endIfDone();
    };
    this.open++;
    send();
  }

  /** Virtual time, but each call gives a later one. */
  readonly #now = (): number => {
    this.#lastTime = Math.max(this.#world.scheduler.nowMs, this.#lastTime + 1e-6);
    return this.#lastTime;
  };

  /** Sends a request of another client to any node. Calls `onEnd` when it has a reply or will get none. */
  #aside(callers: Callers, onEnd: (member: Member) => void = () => {}): void {
    const { scheduler, members } = this.#world;
    const member = scheduler.pick(members());
    if (member.node === undefined) return onEnd(member);
    const line = new Line(this.#now);
    const endIfDone = (): void => {
      if (!socket.isLost && !line.isAnswered) return;
      socket.close();
      onEnd(member);
    };
    const socket = new ClientSocket(scheduler, member, (chunk) => line.receive(chunk), endIfDone);
    socket.send(() => callers.aside(line));
  }

  /** Reads the final state. Then deletes the keys, because a large state makes the simulation slow. */
  #end(callers: Callers, judge: () => void): void {
    const { scheduler, watch, counted } = this.#world;
    callers.stop();
    this.#aside(callers, ({ node }) => {
      if (!callers.hasLastRead) return void scheduler.after(500, () => this.#end(callers, judge));
      judge();
      counted('pipeline checked');
      this.open--;
      if (node) watch(ask(node.connect(), 'del', ...callers.keys).catch(() => {}));
    });
  }
}
