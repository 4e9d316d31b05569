/**
 * The route of a write, from a protocol server to the log. `createWritePath` builds it from the last step to the first.
 *
 * 1. `Requests`, which is a `RequestGate`, admits the write, adds the default TTL and checks the limits.
 * 2. `Router` drops the write if its client has given up (`AbandonedWrites`), and waits for a leader.
 * 3. On a follower, `Forwarder` sends it to the leader, whose `Router` continues with the next step.
 * 4. `WriteBatcher` runs the checks that can delay or reject it, and combines the writes of one turn into a log entry.
 * 5. The log replicates the entry, and the state machine applies it. The reply returns to the write's receiver.
 */
import { hostLimits } from '#base';
import { maxEntryBytes, type ServingMonitor } from '#protocol/commands';
import { Forwarder } from '../cluster/peers/forwarder.ts';
import type { TaskLink } from '../cluster/peers/task-link.ts';
import { ApplyMemoryCheck } from '../log/apply-memory.ts';
import { FeatureGate } from '../log/feature-gate.ts';
import { LongWrites } from '../log/long-writes.ts';
import { VolumeGate } from '../log/volume-gate.ts';
import { type Propose, WriteBatcher } from '../log/write-batcher.ts';
import { awaitThrottle } from '../log/write-throttle.ts';
import { AbandonedWrites } from '../serving/abandoned-writes.ts';
import type { LeaseTable } from './lease/lease-table.ts';
import { LeaseView } from './lease/lease-view.ts';
import type { NearCaches } from './near/near-caches.ts';
import type { Links, PartOptions } from './replica-options.ts';
import { Requests } from './requests.ts';
import { Router } from './router.ts';
import type { StateParts } from './state-parts.ts';
import { TaskRunner } from './task-runner.ts';

/** Maximum total size of the writes waiting for the next event loop turn, in bytes. Further writes fail with `busy`. */
const maxWaitingBytes = hostLimits().queues.waitingWriteBytes;

export interface WriteParts {
  readonly abandonedWrites: AbandonedWrites;
  readonly forwarder: Forwarder;
  readonly writeBatcher: WriteBatcher;
  /** Rejects writes that would fill the data volume. */
  readonly volume: VolumeGate;
}

export type WritePath = WriteParts & { readonly requests: Requests; readonly router: Router };

export interface RequestHooks {
  readonly nameOf: (id: number) => string | undefined;
  readonly serving: ServingMonitor;
  readonly hasHungDisk: () => boolean;
  readonly leaseTable: LeaseTable;
}

export function createWritePath(
  options: PartOptions,
  { log, time, stateMachine, changes }: StateParts,
  links: Links,
  { nameOf, leaseTable, serving, hasHungDisk, near, tasks }: RequestHooks & { near: NearCaches; tasks: TaskLink },
): WritePath {
  const { settings, localNode, clock } = options;
  const { requestTimeoutMs, readConsistency } = settings;
  const features = new FeatureGate({
    appliedLevel: () => stateMachine.level,
    confState: () => log.status().confState,
    levelOf: (id) => links.featureOf(id),
    isSelf: (id) => id === log.id,
    nameOf,
  });
  const longWrites = new LongWrites({
    state: stateMachine,
    append: (command) => writeBatcher.append(command),
    logTimeMs: async () => {
      await log.settled();
      return time.nowMs();
    },
    announceBusy: () => log.announceBusy(),
    holdBusy: () => log.holdBusy(),
    defer: options.deferWork ?? options.raft?.defer ?? setImmediate,
    clock,
  });
  const volume = new VolumeGate(stateMachine);
  // If the disk is full, entries that free space are still appended, so that clients can delete keys to recover.
  const propose: Propose = (data, commands) =>
    log.append(data, localNode.openLog.storage.isFull && volume.freesSpace(commands));
  const isThrottled = (): boolean => log.isLeader && log.node.isThrottled;
  const writeBatcher: WriteBatcher = new WriteBatcher(propose, time, maxWaitingBytes, {
    log,
    longWrites,
    near,
    maxBytes: (commands) => maxEntryBytes(settings.maxValueBytes, commands),
    checkAppendable: (command) => {
      features.checkMembers(command);
      options.checkWrite?.(command);
      // If Raft is out of space too, prefer its error, which lists the nodes whose disks are full.
      if (volume.maxBytes < Number.POSITIVE_INFINITY && !log.node.isOutOfSpace) volume.check(command);
    },
    newBatchCheck: (pendingEntries) => new ApplyMemoryCheck(stateMachine.store, pendingEntries),
    confirm: () => options.confirmLease?.(),
    throttle: (bytes) => (isThrottled() ? awaitThrottle(isThrottled, bytes, clock, requestTimeoutMs) : undefined),
    clock,
  });
  const forwarder = new Forwarder(links, clock, requestTimeoutMs, nameOf);
  const isFollowing = (): boolean => log.leader() !== 0 && log.leader() !== log.id;
  const abandonedWrites = new AbandonedWrites({
    ...options,
    // An embedded node's application has no other node. A joining node knows its leader before it knows the members.
    hasOtherNodes: () => !options.isEmbedded && (isFollowing() || log.otherMemberIds().length > 0),
    pendingBytes: () => router.inFlightBytes,
  });
  const router: Router = new Router({
    abandonedWrites,
    log,
    writeBatcher,
    forwarder,
    gate: features,
    stateMachine,
    time,
    lease: new LeaseView(leaseTable.memory, clock, () => log.renewLease()),
    clock,
    readConsistency,
    requestTimeoutMs,
    serving,
    hasHungDisk,
  });
  const runner = new TaskRunner({ link: tasks, writeBatcher, log, stateMachine });
  const requests: Requests = new Requests(
    serving,
    router,
    stateMachine,
    time,
    changes,
    runner,
    settings,
    options.observeRead,
  );
  return { requests, router, abandonedWrites, forwarder, writeBatcher, volume };
}
