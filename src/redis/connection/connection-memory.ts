import type { Socket } from 'node:net';
import { type Share, settingName, withoutStack } from '#base';
import { RespError } from '#protocol/commands';
import type { ReplyReservation, Resources } from '../node/resources.ts';
import { UnreadReplies } from './unread-replies.ts';

/** Memory for an incomplete command is reserved in increments of at least this size. */
const minReservationBytes = 65_536;

const stalledError = withoutStack(
  new RespError(
    'BUSY the rest of the command has not arrived, and other clients need the memory ' +
      `(${settingName('client-memory')}); send it again`,
  ),
);

/**
 * Tracks one connection's share of client memory, used for pending commands and unread replies. Calls
 * `onMemoryAvailable` when a connection that was waiting for memory can continue.
 */
export class ConnectionMemory {
  readonly #resources: Resources;
  readonly #requestShare: Share;
  readonly #replyShare: Share;
  readonly #onMemoryAvailable: () => void;
  readonly unreadReplies: UnreadReplies;
  /** Memory that is reserved for the rest of an incomplete command, in bytes. */
  #reservedBytes = 0;
  #isWaitingForReplyMemory = false;
  /** Whether reading is paused until memory for more input becomes available. */
  isWaitingForRequestMemory = false;

  /** Calls `onStalled` with an error reply if an incomplete command stalls while other clients need its memory. */
  constructor(
    socket: Socket,
    resources: Resources,
    onStalled: (reason: RespError) => void,
    onMemoryAvailable: () => void,
  ) {
    this.#resources = resources;
    this.#requestShare = resources.requests.open(() => onStalled(stalledError));
    this.#replyShare = resources.responseShareOf(socket);
    this.#onMemoryAvailable = onMemoryAvailable;
    this.unreadReplies = new UnreadReplies(socket, resources);
  }

  /** Call when data arrives, so that the connection is not considered stalled. */
  noteProgress(): void {
    this.#requestShare.moved();
  }

  close(): void {
    this.#requestShare.close();
  }

  /**
   * Updates the memory charged for pending commands. `heldBytes` is buffered in the reader, `queuedBytes` is used by
   * MULTI and WATCH, and `missingBytes` is the rest of an incomplete command. Sets `isWaitingForRequestMemory` if the
   * client exceeds its share, unless the connection is ending.
   */
  updateRequestCharge(heldBytes: number, queuedBytes: number, missingBytes: number, isEnding: boolean): void {
    if (heldBytes === 0) this.#reservedBytes = 0;
    const deltaBytes = Math.max(heldBytes + queuedBytes, this.#reservedBytes) - this.#requestShare.bytes;
    if (deltaBytes > 0) this.#requestShare.hold(deltaBytes);
    else if (deltaBytes < 0) this.#requestShare.give(-deltaBytes);
    if (this.isWaitingForRequestMemory || isEnding) return;
    // Everything is charged by now, so check whether the share fits with no additional bytes.
    const isWithinLimit = heldBytes <= this.#reservedBytes || this.#requestShare.fits(0);
    if (isWithinLimit) return;
    this.isWaitingForRequestMemory = true;
    void this.#requestShare.wait(Math.max(missingBytes, minReservationBytes)).then((isReserved) => {
      this.isWaitingForRequestMemory = false;
      if (!isReserved) return;
      this.#reservedBytes = this.#requestShare.bytes;
      this.#onMemoryAvailable();
    });
  }

  /** Whether there is memory for another reply of this size. If not, `onMemoryAvailable` will be called. */
  requestReplyCapacity(bytes: number): boolean {
    if (this.#isWaitingForReplyMemory) return false;
    if (this.unreadReplies.fits(bytes)) return true;
    this.#isWaitingForReplyMemory = true;
    void this.#replyShare.wait(bytes).then((isReserved) => {
      this.#isWaitingForReplyMemory = false;
      if (!isReserved) return;
      // Release the reservation that `wait` made. The reply is charged once it exists.
      this.#replyShare.give(bytes);
      this.#onMemoryAvailable();
    });
    return false;
  }

  /** Creates a reservation through which one command charges its reply to this connection's share. */
  openReplyMemory(): ReplyReservation {
    return this.#resources.createReservation(this.#replyShare);
  }
}
