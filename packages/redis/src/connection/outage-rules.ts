import { isLoopback } from '@dcache/base';
import { RespError } from '@dcache/protocol/commands';
import type { RespServer } from '../command/command.js';
import { OutageError } from '../syntax/errors.js';

/*
 * What Redis clients see of an outage. Libraries handle a closed connection: they reconnect, queue their commands and
 * repeat the unanswered ones. They pass an error reply to the application, and end it if that has not awaited the command.
 */

/** Whether an embedded node closes the connection in place of this reply, as a Redis that restarts does. */
export function closesInsteadOf(error: RespError, { outage, isolation }: RespServer): boolean {
  const { kind } = isolation.availability;
  if (!(error instanceof OutageError) || kind === 'unavailable' || !outage?.isPassing) return false;
  // A node that serves refuses writes on purpose, during a handover or beyond the maximum backup lag.
  return kind !== 'normal' || !error.message.startsWith('LOADING');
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
 * possibly to another node, and repeat its command. The application of an embedded standby has no other node.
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
    if (missesMessages || client.tracking) client.end();
    else if (availability.kind === 'unavailable')
      client.waiting?.unblock(new RespError(`LOADING ${availability.reason}`));
    else if (client.waiting) client.end();
  }
}
