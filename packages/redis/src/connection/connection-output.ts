import type { Socket } from 'node:net';
import { endWith, hostLimits, SocketWriter } from '@dcache/base';
import { RespReplyWriter } from '@dcache/protocol/commands';
import type { RespServer } from '../command/command.js';
import type { ConnectionMemory } from './connection-memory.js';
import { isPassingError } from './outage-rules.js';
import { ReplyQueue, type Slot } from './reply-queue.js';

/** The server reads no further commands while a client has this many bytes of unread replies. */
const maxUnreadBytes = 1_048_576;
/** A client with more bytes of unread messages is disconnected. */
const maxPushedBytes = hostLimits().queues.subscriberBytes;
/** After the last reply, a client may send this number of bytes until it notices the end. */
const maxDroppedBytes = 1_048_576;

/** The way of replies to the socket, and the limits for a client that does not read them: `replies`, then `writer`, then `sender`. */
export class ConnectionOutput {
  readonly replies: ReplyQueue;
  readonly writer: RespReplyWriter = new RespReplyWriter();
  readonly sender: SocketWriter;
  readonly #socket: Socket;
  readonly #server: RespServer;
  readonly #memory: ConnectionMemory;

  /** `mayResend` tells whether the client can safely repeat these commands on a new connection. */
  constructor(
    socket: Socket,
    server: RespServer,
    memory: ConnectionMemory,
    mayResend: (unanswered: readonly Slot[]) => boolean,
  ) {
    this.replies = new ReplyQueue(this.writer, (error, unanswered) => {
      if (isPassingError(error, server) && mayResend(unanswered())) return false;
      server.accounting.repliedError(error);
      return true;
    });
    this.sender = new SocketWriter(socket);
    this.#socket = socket;
    this.#server = server;
    this.#memory = memory;
  }

  /** The encoded replies that the system has not taken. */
  get unreadBytes(): number {
    return this.sender.waitingBytes + this.writer.length;
  }

  /** Whether the client keeps up with its replies. */
  get isRead(): boolean {
    return this.unreadBytes < maxUnreadBytes;
  }

  /** Whether the reply to another command would fit, beside those that are still expected. */
  get hasRoom(): boolean {
    const { expectedBytes, lastBytes } = this.replies;
    const fits = this.isRead && this.unreadBytes + expectedBytes <= maxUnreadBytes;
    return fits && (!this.#server.engine || this.#memory.fitsReply(lastBytes));
  }

  /** Whether another message may be added. A publisher cannot wait for a slow client, so that client is disconnected instead. */
  admitsMessage(client: number, address: string): boolean {
    if (this.#socket.destroyed || this.replies.isAbandoned) return false;
    const unreadBytes = this.unreadBytes + this.replies.pushedBytes;
    if (unreadBytes <= maxPushedBytes && !this.#memory.unread.isOverdrawn) return true;
    this.#server.logger.warn({ client, address, unreadBytes }, 'disconnected a client that does not read its messages');
    this.#server.metrics.disconnectedSubscribers.slow++;
    this.#socket.destroy();
    return false;
  }

  /** Passes the encoded replies to the socket. */
  send(): void {
    if (this.writer.length > 0) this.sender.write(this.writer.take());
    this.#memory.unread.count(this.sender.waitingBytes);
  }

  /** Ends the socket, unless a reply is missing. Further input is read and dropped, because a reset would discard the last replies. */
  end(hasInputEnded: boolean): void {
    if ((this.replies.length > 0 && !this.replies.isAbandoned) || this.#socket.writableEnded) return;
    this.sender.flush(Number.POSITIVE_INFINITY);
    if (hasInputEnded) this.#socket.end();
    else endWith(this.#socket, '', maxDroppedBytes);
  }
}
