import type { Socket } from 'node:net';
import { endWith, hostLimits, SocketWriter } from '#base';
import { RespReplyWriter } from '#protocol/commands';
import type { RespServer } from '../command/command.ts';
import { UnavailableError } from '../syntax/errors.ts';
import type { ConnectionMemory } from './connection-memory.ts';
import { isTransientError } from './outage-rules.ts';
import { ReplyQueue, type Slot } from './reply-queue.ts';

/** The server reads no further commands while a client has this many bytes of unread replies. */
const maxUnreadBytes = 1_048_576;
/** A client is disconnected once its unread messages exceed this size. */
const maxPushedBytes = hostLimits().queues.subscriberBytes;
/** Maximum input to discard after the last reply, while the client has not yet noticed the close. */
const maxDroppedBytes = 1_048_576;

/**
 * A connection's output: `replies` orders the replies, `writer` encodes them, and `sender` passes them to the socket.
 * Also enforces the limits for slow readers.
 */
export class ConnectionOutput {
  readonly replies: ReplyQueue;
  readonly writer: RespReplyWriter = new RespReplyWriter({ releasesItems: true });
  readonly sender: SocketWriter;
  readonly #socket: Socket;
  readonly #server: RespServer;
  readonly #memory: ConnectionMemory;
  readonly #onSent: (bytes: number) => void;

  /**
   * `mayResend` returns whether the client can safely repeat these commands on a new connection. `onUnavailable` is
   * called for each reply that is an `UnavailableError`.
   */
  constructor(
    socket: Socket,
    server: RespServer,
    memory: ConnectionMemory,
    mayResend: (unanswered: readonly Slot[]) => boolean,
    onUnavailable: () => void,
    onSent: (bytes: number) => void,
  ) {
    this.#onSent = onSent;
    this.replies = new ReplyQueue(this.writer, (error, unanswered) => {
      // Returning false closes the connection instead of sending the error, so that the client resends its commands.
      if (isTransientError(error, server) && mayResend(unanswered())) return false;
      server.accounting.countErrorReply(error);
      if (error instanceof UnavailableError) onUnavailable();
      return true;
    });
    this.sender = new SocketWriter(socket);
    this.#socket = socket;
    this.#server = server;
    this.#memory = memory;
  }

  /** Size of the encoded replies that the operating system has not yet accepted. */
  get unreadBytes(): number {
    return this.sender.waitingBytes + this.writer.length;
  }

  /** Whether the client is reading its replies fast enough. */
  get isKeepingUp(): boolean {
    return this.unreadBytes < maxUnreadBytes;
  }

  /**
   * Whether another command's reply would fit, in addition to the replies still expected. With an external engine, this
   * also starts waiting for reply memory if there is too little.
   */
  checkCapacity(): boolean {
    const { expectedBytes, lastBytes } = this.replies;
    const fits = this.isKeepingUp && this.unreadBytes + expectedBytes <= maxUnreadBytes;
    return fits && (!this.#server.engine || this.#memory.requestReplyCapacity(lastBytes));
  }

  /**
   * Whether another message may be added. A publisher cannot wait for a slow client, so that client is disconnected
   * instead.
   */
  admitMessageOrDisconnect(clientId: number, address: string): boolean {
    if (this.#socket.destroyed || this.replies.isAbandoned) return false;
    const unreadBytes = this.unreadBytes + this.replies.pushedBytes;
    if (unreadBytes <= maxPushedBytes && !this.#memory.unreadReplies.isOverdrawn) return true;
    this.#server.logger.warn(
      { client: clientId, address, unreadBytes },
      'disconnected a client that was not reading its messages',
    );
    this.#server.metrics.disconnectedSubscribers.slow++;
    this.#socket.destroy();
    return false;
  }

  /** Passes the encoded replies to the socket. */
  send(): void {
    if (this.writer.length > 0) {
      this.#onSent(this.writer.length);
      this.sender.write(this.writer.take());
    }
    this.#memory.unreadReplies.updateCharge(this.sender.waitingBytes);
  }

  /** Closes the socket once no reply is pending. Drains further input, because a TCP reset would lose replies. */
  end(hasInputEnded: boolean): void {
    const hasPendingReplies = this.replies.length > 0 && !this.replies.isAbandoned;
    if (hasPendingReplies || this.#socket.writableEnded) return;
    this.sender.flush(Number.POSITIVE_INFINITY);
    if (hasInputEnded) this.#socket.end();
    else endWith(this.#socket, '', maxDroppedBytes);
  }
}
