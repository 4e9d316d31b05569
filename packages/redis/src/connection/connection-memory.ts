import type { Socket } from 'node:net';
import { type Share, settingName, withoutStack } from '@dcache/base';
import { RespError } from '@dcache/protocol/commands';
import type { ReplyRoom, Resources } from '../node/resources.js';
import { UnreadReplies } from './unread-replies.js';

/** Memory that is reserved at a time for an incomplete command, in bytes. */
const stepBytes = 65_536;

const stalled = withoutStack(
  new RespError(
    'BUSY nothing has arrived of the rest of a command, and other clients need the memory ' +
      `(${settingName('client-memory')}); send it again`,
  ),
);

/**
 * The share of one connection in the memory for all clients: for commands that have not run, and for replies that the
 * client has not read. `onRoom` is called when the connection can continue after it had to wait.
 */
export class ConnectionMemory {
  readonly #resources: Resources;
  readonly #requests: Share;
  readonly #answers: Share;
  readonly #onRoom: () => void;
  readonly unread: UnreadReplies;
  /** Memory that is reserved for the rest of an incomplete command, in bytes. */
  #reservedBytes = 0;
  #waitsForAnswers = false;
  /** The client has to wait until the node has memory for more commands. */
  waitsForRequests = false;

  /** `onStalled` is called with the error for the client if the rest of a command does not arrive and other clients need the memory. */
  constructor(socket: Socket, resources: Resources, onStalled: (reason: RespError) => void, onRoom: () => void) {
    this.#resources = resources;
    this.#requests = resources.requests.open(() => onStalled(stalled));
    this.#answers = resources.answersOf(socket);
    this.#onRoom = onRoom;
    this.unread = new UnreadReplies(socket, resources);
  }

  /** Call it when the client has sent something. */
  moved(): void {
    this.#requests.moved();
  }

  close(): void {
    this.#requests.close();
  }

  /**
   * Counts the commands that have not run. `heldBytes` are in the reader, and `missingBytes` of the last command have
   * not arrived. Sets `waitsForRequests` if they exceed the share of this client.
   */
  countRequests(heldBytes: number, queuedBytes: number, missingBytes: number, isEnding: boolean): void {
    if (heldBytes === 0) this.#reservedBytes = 0;
    const change = Math.max(heldBytes + queuedBytes, this.#reservedBytes) - this.#requests.bytes;
    if (change > 0) this.#requests.hold(change);
    else if (change < 0) this.#requests.give(-change);
    if (this.waitsForRequests || isEnding || heldBytes <= this.#reservedBytes || this.#requests.fits(0)) return;
    this.waitsForRequests = true;
    void this.#requests.wait(Math.max(missingBytes, stepBytes)).then((isTaken) => {
      this.waitsForRequests = false;
      if (!isTaken) return;
      this.#reservedBytes = this.#requests.bytes;
      this.#onRoom();
    });
  }

  /** Whether there is memory for another reply of this size. If not, `onRoom` will be called. */
  fitsReply(bytes: number): boolean {
    if (this.#waitsForAnswers) return false;
    if (this.unread.fits(bytes)) return true;
    this.#waitsForAnswers = true;
    void this.#answers.wait(bytes).then((isTaken) => {
      this.#waitsForAnswers = false;
      if (!isTaken) return;
      this.#answers.give(bytes);
      this.#onRoom();
    });
    return false;
  }

  openReplyMemory(): ReplyRoom {
    return this.#resources.roomIn(this.#answers);
  }
}
