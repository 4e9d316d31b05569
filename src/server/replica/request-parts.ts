import { CommandType, type Reply } from '#protocol/commands';
import { Relay } from '../cluster/peers/relay.ts';
import { TaskLink } from '../cluster/peers/task-link.ts';
import { TimeProbe } from '../cluster/peers/time-probe.ts';
import { backlogBytesOf } from './messages/backlog.ts';
import { MessageStream } from './messages/message-stream.ts';
import { NearCaches } from './near/near-caches.ts';
import type { Links, PartOptions } from './replica-options.ts';
import type { StateParts } from './state-parts.ts';
import { createWritePath, type RequestHooks, type WritePath } from './write-path.ts';

export interface RequestParts extends WritePath {
  readonly timeProbe: TimeProbe;
  readonly messages: MessageStream;
  readonly relay: Relay;
  readonly near: NearCaches;
  readonly tasks: TaskLink;
}

/** Creates the request-handling components of a `Replica`. Near caches and tasks call back into the request path. */
export function createRequestParts(
  options: PartOptions,
  state: StateParts,
  links: Links,
  hooks: RequestHooks,
): RequestParts {
  const { settings, clock } = options;
  const { requestTimeoutMs } = settings;
  const { serving, leaseTable } = hooks;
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
  // Appends a no-op, which resolves once all earlier entries are applied.
  const settle = (): Promise<Reply> => path.writeBatcher.append({ type: CommandType.touch, keys: [] });
  const near: NearCaches = new NearCaches({
    // A node that is not serving requests grants no lease, which 0 indicates.
    grantLease: () => (path.requests.tryAdmit() ? log.lendLease() : 0),
    isLeader: () => log.isLeader,
    settle,
    readStore: (readOptions, read) => path.requests.readStore(readOptions, read),
    clock,
  });
  changes.listen(({ key }) => near.onKeyChanged(key));
  const tasks = new TaskLink({
    sender: links,
    log,
    waitForLeader: (sinceMs, caller) => path.router.waitForLeader(sinceMs, caller),
    keepsWaiting: () => serving.keepsWaiting(),
    clock,
  });
  stateMachine.onReceipt = (content) => {
    tasks.handleReceipt(content);
    if (content) messages.onReceiptApplied(content, stateMachine.appliedIndex);
  };
  const path = createWritePath(options, state, links, { ...hooks, near, tasks });
  // Other threads read under the lease without passing the gate.
  serving.listen(() => leaseTable.suspend(serving.admit('request', 'none') !== 'run'));
  return { ...path, timeProbe, messages, relay, near, tasks };
}
