import { isLoopback } from '@dcache/base';
import { RespError } from '@dcache/protocol/commands';
import type { RespClient, RespServer } from '../command/command.js';
import { Step } from '../execution/step.js';
import { mayWrite } from '../execution/unavailable.js';
import { OutageError, UnknownOutcomeError } from '../syntax/errors.js';
import type { Slot } from './reply-queue.js';

/*
 * What Redis clients see of an outage. Libraries pass an error reply to the application, and end it if that has not awaited
 * the command. So the commands of an embedded node wait. If one fails nevertheless, a closed connection makes ioredis send
 * all unanswered commands again, without its WATCH. (docs/design/failover.md#what-clients-see)
 */

/** Whether a command that needs the cluster waits before its admission. */
export function waitsForService({ server, isHttpRequest }: RespClient): boolean {
  const { kind } = server.isolation.availability;
  return kind === 'electing' || (kind === 'failing-over' && !isHttpRequest && server.holdsCommands?.() === true);
}

/** Whether this error of an embedded node only reports an outage after which the command would succeed. */
export function isPassingError(error: RespError, { outage, isolation }: RespServer): boolean {
  const { kind } = isolation.availability;
  if (!(error instanceof OutageError) || kind === 'unavailable' || !outage?.isPassing) return false;
  // A node that serves refuses writes on purpose, during a handover or beyond the maximum backup lag.
  return kind !== 'normal' || !error.message.startsWith('LOADING');
}

/** Whether no command runs twice if the client repeats these. The first one has failed. */
export function mayBeRepeated(unanswered: readonly Slot[], hasRunningSteps: boolean): boolean {
  const writes = (slot: Slot): boolean => (slot instanceof Step ? mayWrite(slot) : slot.reply instanceof OutageError);
  // No write overtakes one that has failed.
  const mayStillRun = hasRunningSteps && !writes(unanswered[0]!);
  const hasNoEffect = ({ isDone, reply }: Slot): boolean =>
    isDone ? reply instanceof OutageError && !(reply instanceof UnknownOutcomeError) : !mayStillRun;
  return unanswered.every((slot) => !writes(slot) || hasNoEffect(slot));
}

/**
 * Whether this embedded node has handed its data over to an instance that it cannot join. Its application may be
 * stopped next or serve again, so its commands get errors and do not wait. But libraries await no pub/sub command, so
 * those succeed, and a message reaches no subscriber.
 */
export function isEmbeddedStandby({ outage, isolation }: RespServer): boolean {
  return outage !== undefined && isolation.availability.kind === 'unavailable';
}

/**
 * On a node that is cut off, these clients would hear nothing more. The end of its connection makes a client connect again,
 * possibly to another node, and repeat its command. The application of an embedded node has no other node.
 *
 * If the whole cluster is unavailable, a blocked command gets the error that its repetition would get. A standby is usually
 * stopped next, and `close()` of a BullMQ worker never ends if it is called while the worker reconnects.
 */
export function dismissWaitingClients(server: RespServer): void {
  const { availability } = server.isolation;
  for (const client of server.clients.values()) {
    const stays = isEmbeddedStandby(server) && isLoopback(client.address.replace(/:\d+$/, ''));
    const missesMessages = client.isSubscribed && !stays;
    if (missesMessages) server.metrics.disconnectedSubscribers.gap++;
    if (missesMessages || client.tracking) client.dismiss();
    else if (availability.kind === 'unavailable')
      client.waiting?.unblock(new RespError(`LOADING ${availability.reason}`));
    else if (client.waiting && !server.outage?.isPassing) client.dismiss();
  }
}
