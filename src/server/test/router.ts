import assert from 'node:assert/strict';
import { fromUtf8, utf8 } from '#base';
import { type Command, CommandType, DcacheError, encodeLogEntry, ReadLevel, type Reply } from '#protocol';
import { ServingMonitor, type ServingSources } from '#protocol/commands';
import type { ConfState, RaftStatus } from '#raft';
import { CacheStateMachine } from '#state';
import { HandClock, turn } from '#testing';
import { decodeForwardRequest, encodeForwardResponse } from '../cluster/peers/forward-codec.ts';
import { Forwarder, handleForwarded } from '../cluster/peers/forwarder.ts';
import { LogTime } from '../log/log-time.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { WriteBatcher } from '../log/write-batcher.ts';
import type { WriteOutcome } from '../log/write-bundle.ts';
import { LeaseTable } from '../replica/lease/lease-table.ts';
import { LeaseView } from '../replica/lease/lease-view.ts';
import { Router, type RouterOptions } from '../replica/router.ts';
import { raftStatus } from './raft-status.ts';

export const self = 1;

export const set = (key: string, value: string, ttlMs = 0): Command => ({
  type: CommandType.set,
  key: utf8(key),
  value: utf8(value),
  ttlMs,
  flags: 0,
});

/** The log of this node. The test decides who leads and which calls fail. */
class FakeLog implements ReplicatedLog {
  readonly id: number = self;
  readonly machine: CacheStateMachine = new CacheStateMachine({ maxBytes: 1_048_576 });
  readonly listeners: Set<() => void> = new Set();
  /** The errors of the next calls, in order. */
  readonly appendFailures: Error[] = [];
  readonly barrierFailures: Error[] = [];
  barriers = 0;
  appended = 0;
  onBarrier: () => void = () => {};
  #leader = self;

  leader(): number {
    return this.#leader;
  }

  lead(leader: number): void {
    this.#leader = leader;
    for (const listener of [...this.listeners]) listener();
  }

  async append(data: Uint8Array): Promise<readonly Reply[]> {
    const failure = this.appendFailures.shift();
    if (failure) throw failure;
    this.appended++;
    return this.machine.apply({ data: data.slice() });
  }

  async readBarrier(): Promise<void> {
    this.barriers++;
    const failure = this.barrierFailures.shift();
    if (failure) throw failure;
    this.onBarrier();
  }

  settled(): undefined {}

  onLeaderChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  status(): RaftStatus {
    return raftStatus({ voters: [1, 2], learners: [3] }, { id: this.id });
  }

  changeMember(): Promise<ConfState> {
    return assert.fail();
  }

  transferLeadership(): Promise<void> {
    return assert.fail();
  }
}

/** Another node, which leads. It applies the commands that it receives. */
export class FakeLeader {
  readonly machine: CacheStateMachine;
  /** Its behaviour for the next frames: answer, apply without an answer, or drop. Default: answer. */
  readonly script: ('answer' | 'apply' | 'drop' | 'busy' | 'no-link' | 'refuse')[] = [];
  frames = 0;

  constructor(machine: CacheStateMachine = new CacheStateMachine({ maxBytes: 1_048_576 })) {
    this.machine = machine;
  }

  readonly appendAll = async (commands: readonly Command[]): Promise<readonly WriteOutcome[]> =>
    this.machine
      .apply({ data: encodeLogEntry({ stampMs: 1_700_000_000_000, commands }).slice() })
      .map((reply) => ({ reply }));
}

/** A router with its environment. */
export interface World {
  readonly log: FakeLog;
  readonly clock: HandClock;
  readonly time: LogTime;
  readonly lease: LeaseTable;
  /** The times at which reads have asked for a lease. */
  readonly renewals: readonly number[];
  /** The other nodes, by id. */
  readonly leaders: Map<number, FakeLeader>;
  readonly forwarder: Forwarder;
  readonly router: Router;
  readonly serving: ServingMonitor;
  /** Makes the outage local, and lets as many seconds pass. */
  readonly passInLocalOutage: (seconds: number) => Promise<void>;
}

export function make(more: Partial<RouterOptions> = {}, sources: Partial<ServingSources> = {}): World {
  const log = new FakeLog();
  const clock = new HandClock();
  const time = new LogTime(clock);
  const lease = new LeaseTable();
  const renewals: number[] = [];
  const leaders = new Map<number, FakeLeader>();
  const forwarder: Forwarder = new Forwarder(
    {
      sendFrame(to, _kind, payload) {
        const leader = leaders.get(to);
        const what = leader?.script.shift() ?? 'answer';
        if (!leader || what === 'no-link') return 'no-link';
        if (what === 'busy') return 'busy';
        leader.frames++;
        const bytes = payload.slice();
        if (what === 'refuse') {
          const { batch, commands } = decodeForwardRequest(bytes);
          const outcomes = commands.map(() => new DcacheError('no-leader', 'I do not lead'));
          setImmediate(() => forwarder.receive(to, encodeForwardResponse({ batch, outcomes })));
        } else if (what !== 'drop')
          void handleForwarded(bytes, leader.appendAll).then((response) => {
            if (what === 'answer') setImmediate(() => forwarder.receive(to, response));
          });
        return 'sent';
      },
    },
    clock,
    5_000,
    String,
  );
  const serving = new ServingMonitor({
    clock,
    hasLeader: () => log.leader() !== 0,
    pollLocalOutage: () => true,
    ...sources,
  });
  log.onLeaderChange(() => serving.update());
  const passInLocalOutage = async (seconds: number): Promise<void> => {
    serving.start();
    for (let left = seconds; left > 0; left--) {
      clock.pass(1_000);
      await turns();
    }
  };
  const router = new Router({
    serving,
    log,
    writeBatcher: new WriteBatcher((data) => log.append(data), time, 1_000_000),
    forwarder,
    stateMachine: log.machine,
    time,
    lease: new LeaseView(lease.memory, clock, () => renewals.push(clock.monotonicMs())),
    clock,
    readConsistency: ReadLevel.linearizable,
    requestTimeoutMs: 5_000,
    ...more,
  });
  return { log, clock, time, lease, renewals, leaders, forwarder, router, serving, passInLocalOutage };
}

/** Records the result of a request. `settled` is true when it has ended. */
export function watch<Result>(promise: Promise<Result>): { result?: Result; error?: unknown; settled: boolean } {
  const outcome: { result?: Result; error?: unknown; settled: boolean } = { settled: false };
  promise.then(
    (result) => Object.assign(outcome, { result, settled: true }),
    (error) => Object.assign(outcome, { error, settled: true }),
  );
  return outcome;
}

/** Runs everything that needs no time to pass. */
export const turns = async (count = 6): Promise<void> => {
  for (let i = 0; i < count; i++) await turn();
};

/** The text that the state machine has for a key. */
export const text = (machine: CacheStateMachine, key: string): string | undefined => {
  const found = machine.read(utf8(key));
  return found && fromUtf8(found.value);
};
