import { isLoopback } from '#base';
import { RespError } from '#protocol/commands';
import type { RespClient, RespServer } from '../command/command.ts';
import { Step } from '../execution/step.ts';
import { mayWrite } from '../execution/unavailable.ts';
import { OutageError, UnknownOutcomeError } from '../syntax/errors.ts';
import type { Slot } from './reply-queue.ts';

/*
 * How an outage appears to Redis clients. An error reply crashes an application that has not awaited the command, so an
 * embedded node makes commands wait instead. If one still fails, closing the connection makes ioredis resend all
 * unanswered commands, though without its WATCH (docs/design/failover.md#what-clients-see).
 */

/** Whether an embedded node's error is caused by a temporary outage, so that a retry would succeed. */
export function isTransientError(error: RespError, { serving }: RespServer): boolean {
  return error instanceof OutageError && serving.isRejectionTransient(error.message.startsWith('LOADING'));
}

/**
 * Whether the client can resend the commands in `unanswered` without applying a write twice. These are the commands
 * whose replies have not been sent, and the first of them has failed.
 */
export function mayBeRepeated(unanswered: readonly Slot[], hasRunningSteps: boolean): boolean {
  // A slot that is not a step does not record its command. If the outage rejected it, assume that it was a write.
  const isWrite = (slot: Slot): boolean => (slot instanceof Step ? mayWrite(slot) : slot.reply instanceof OutageError);
  // If the failed command is a write, later writes cannot run, because they must not overtake it.
  const mayStillRun = hasRunningSteps && !isWrite(unanswered[0]!);
  const hasNoEffect = ({ isDone, reply }: Slot): boolean =>
    isDone ? reply instanceof OutageError && !(reply instanceof UnknownOutcomeError) : !mayStillRun;
  return unanswered.every((slot) => !isWrite(slot) || hasNoEffect(slot));
}

/** Whether a command of the client has failed in the current outage, and a new connection would reach a better node. */
export function isServedElsewhere({ server, failedAtMs, connectedAtMs }: RespClient): boolean {
  const { serving, clock, role } = server;
  if (role === 'sentinel' || !serving.isUnservedSince(failedAtMs)) return false;
  return clock.monotonicMs() - connectedAtMs > serving.minDismissedAgeMs(/* failsFast */ false);
}

/** Applies the serving state to the connections. Call it whenever the state may have changed. */
export function applyServingState(server: RespServer): void {
  const { serving, clients, waitingForService } = server;
  if (serving.rules.endsSubscriptions) dismissWaitingClients(server);
  if (serving.isServedElsewhere(/* failsFast */ false))
    for (const client of [...clients.values()].filter(isServedElsewhere)) {
      serving.endWaits();
      client.wake();
    }
  for (const retry of waitingForService) retry();
  waitingForService.clear();
}

/**
 * Disconnects subscribers, tracking clients and blocked clients of an isolated node, which would otherwise wait in
 * silence. They then reconnect, possibly to another node, and retry. An embedded node's application has no other node,
 * so it stays connected where possible.
 *
 * If the whole cluster is unavailable, a blocked command instead gets the error that its retry would get. A standby is
 * usually stopped next, and a BullMQ worker's `close()` hangs if it is called while the worker reconnects.
 */
function dismissWaitingClients(server: RespServer): void {
  for (const client of server.clients.values()) {
    // The application connects over loopback. The pattern removes the port.
    const staysConnected = server.serving.dropsMessages && isLoopback(client.address.replace(/:\d+$/, ''));
    const missesMessages = client.isSubscribed && !staysConnected;
    if (missesMessages) server.metrics.disconnectedSubscribers.gap++;
    if (missesMessages || client.tracking) client.dismiss();
    else if (client.waiting) {
      const verdict = server.serving.admit('blocked', 'failover');
      if (typeof verdict === 'string') continue;
      if (verdict.code === 'LOADING') client.waiting.unblock(new RespError(`LOADING ${verdict.message}`));
      else client.dismiss();
    }
  }
}
