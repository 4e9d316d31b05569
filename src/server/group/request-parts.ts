import { hostLimits } from '#base';
import { CommandType, maxEntryBytes, type Reply, type ServingMonitor } from '#protocol/commands';
import { AbandonedWrites } from '../health/abandoned-writes.ts';
import type { LeaseTable } from '../lease/lease-table.ts';
import { LeaseView } from '../lease/lease-view.ts';
import { ApplyMemoryCheck } from '../log/apply-memory.ts';
import { FeatureGate } from '../log/feature-gate.ts';
import { GroupCommit, type Propose } from '../log/group-commit.ts';
import { LongWrites } from '../log/long-writes.ts';
import { VolumeGate } from '../log/volume-gate.ts';
import { awaitThrottle } from '../log/write-throttle.ts';
import { backlogBytesOf } from '../messages/backlog.ts';
import { MessageStream } from '../messages/message-stream.ts';
import { NearCaches } from '../near/near-caches.ts';
import { Forwarder } from '../peers/forwarder.ts';
import { Relay } from '../peers/relay.ts';
import { TaskLink } from '../peers/task-link.ts';
import { TimeProbe } from '../peers/time-probe.ts';
import type { Links, PartOptions } from './group-options.ts';
import { Requests } from './requests.ts';
import { Router } from './router.ts';
import type { StateParts } from './state-parts.ts';
import { TaskRunner } from './task-runner.ts';

/** Maximum total size of the writes waiting for the next event loop turn, in bytes. Further writes fail with `busy`. */
const maxWaitingBytes = hostLimits().queues.waitingWriteBytes;

export interface RequestParts {
  readonly timeProbe: TimeProbe;
  readonly messages: MessageStream;
  readonly relay: Relay;
  readonly forwarder: Forwarder;
  readonly near: NearCaches;
  readonly tasks: TaskLink;
  readonly volume: VolumeGate;
  readonly groupCommit: GroupCommit;
  readonly abandonedWrites: AbandonedWrites;
  readonly router: Router;
  readonly requests: Requests;
}

interface RequestHooks {
  readonly nameOf: (id: number) => string | undefined;
  readonly serving: ServingMonitor;
  readonly hasHungDisk: () => boolean;
  readonly leaseTable: LeaseTable;
}

/** Creates the request-handling components of a `Group`. Near caches and tasks call back into the request path. */
export function createRequestParts(
  options: PartOptions,
  state: StateParts,
  links: Links,
  { nameOf, leaseTable, serving, hasHungDisk }: RequestHooks,
): RequestParts {
  const { settings, clock } = options;
  const { requestTimeoutMs, readConsistency } = settings;
  const { log, time, timeSource, stateMachine, changes } = state;
  const timeProbe = new TimeProbe({ links, log, time, clock: timeSource });
  const backlogBytes = backlogBytesOf(settings.clientMemory);
  const messages = new MessageStream({
    log,
    links,
    backlogBytes,
    requestTimeoutMs,
    keepsWaiting: () => serving.keepsWaiting(),
    clock,
  });
  const relay = new Relay(
    {
      sendInOrder: (to, kind, payload) => links.sendInOrder(to, kind, payload),
      others: () => log.otherMemberIds(),
      clock,
      guard: options.guard,
    },
    messages,
  );
  const forwarder = new Forwarder(links, clock, requestTimeoutMs, nameOf);
  const gate = new FeatureGate({
    appliedLevel: () => stateMachine.level,
    confState: () => log.status().confState,
    levelOf: (id) => links.featureOf(id),
    isSelf: (id) => id === log.id,
    nameOf,
  });
  // Appends a no-op, which resolves once all earlier entries are applied.
  const settle = (): Promise<Reply> => groupCommit.append({ type: CommandType.touch, keys: [] });
  const near: NearCaches = new NearCaches({
    // A node that is not serving requests grants no lease, which 0 indicates.
    grantLease: () => (requests.tryAdmit() ? log.lendLease() : 0),
    isLeader: () => log.isLeader,
    settle,
    readStore: (readOptions, read) => requests.readStore(readOptions, read),
    clock,
  });
  changes.listen(({ key }) => near.onKeyChanged(key));
  const tasks = new TaskLink({
    sender: links,
    log,
    waitForLeader: (sinceMs, caller) => router.waitForLeader(sinceMs, caller),
    keepsWaiting: () => serving.keepsWaiting(),
    clock,
  });
  stateMachine.onReceipt = (content) => {
    tasks.handleReceipt(content);
    if (content) messages.onReceiptApplied(content, stateMachine.appliedIndex);
  };
  const { volume, groupCommit } = createWritePath(options, state, gate, near);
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
    groupCommit,
    forwarder,
    gate,
    stateMachine,
    time,
    lease: new LeaseView(leaseTable.memory, clock, () => log.renewLease()),
    clock,
    readConsistency,
    requestTimeoutMs,
    serving,
    hasHungDisk,
  });
  const runner = new TaskRunner({ link: tasks, groupCommit, log, stateMachine });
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
  // Other threads read under the lease without passing the gate.
  serving.listen(() => leaseTable.suspend(serving.admit('request', 'none') !== 'run'));
  return { timeProbe, messages, relay, forwarder, near, tasks, volume, groupCommit, abandonedWrites, router, requests };
}

/** Creates the components that append commands to the leader's log, with all checks that can delay or reject them. */
function createWritePath(
  options: PartOptions,
  { log, time, stateMachine }: StateParts,
  gate: FeatureGate,
  near: NearCaches,
): Pick<RequestParts, 'volume' | 'groupCommit'> {
  const { settings, localNode, clock } = options;
  const { requestTimeoutMs } = settings;
  const longWrites = new LongWrites({
    state: stateMachine,
    append: (command) => groupCommit.append(command),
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
  const groupCommit: GroupCommit = new GroupCommit(propose, time, maxWaitingBytes, {
    settled: () => log.settled(),
    maxBytes: (commands) => maxEntryBytes(settings.maxValueBytes, commands),
    isLeader: () => log.isLeader,
    checkAppendable: (command) => {
      gate.checkMembers(command);
      options.checkWrite?.(command);
      // If Raft is out of space too, prefer its error, which lists the nodes whose disks are full.
      if (volume.maxBytes < Number.POSITIVE_INFINITY && !log.node.isOutOfSpace) volume.check(command);
    },
    newBatchCheck: (pendingEntries) => new ApplyMemoryCheck(stateMachine.store, pendingEntries),
    delay: (command) => longWrites.delay(command),
    beforeEntry: (commands) => longWrites.beforeEntry(commands),
    conflict: (command) => longWrites.conflict(command),
    confirm: () => options.confirmLease?.(),
    admit: (command) => near.admit(command),
    throttle: (bytes) => (isThrottled() ? awaitThrottle(isThrottled, bytes, clock, requestTimeoutMs) : undefined),
    defer: (run) => log.beforeTurn(run),
    clock,
  });
  return { volume, groupCommit };
}
