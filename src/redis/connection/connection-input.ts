import type { Socket } from 'node:net';
import { ConnectionCaller } from '#base';
import type { RespRequestReader } from '#protocol/commands';
import type { RespClient } from '../command/command.ts';
import { ClientPatience } from './client-patience.ts';
import type { ConnectionMemory } from './connection-memory.ts';
import { maxReadAheadBytes } from './unread-replies.ts';

/** The estimated memory cost of one watched key. */
const bytesPerWatch = 256;
/** A chunk this large can contain thousands of arguments, so the connection may yield to other clients after it. */
const largeChunkBytes = 32_768;
/** The input that is read ahead forms the next group, so it limits the bytes for each round trip to an engine. */
const engineReadAheadBytes = 1_048_576;
/** More than the operating systems buffer for a connection, so that a disconnect cannot be further behind. */
const maxBacklogBytes = 16_777_216;

/** A connection's input. It counts the received bytes, charges their memory, and decides when to stop reading. */
export class ConnectionInput {
  readonly reader: RespRequestReader;
  readonly caller: ConnectionCaller;
  readonly patience: ClientPatience;
  /** The total input so far. Positions in the input are measured against it. */
  receivedBytes: number;
  readonly #socket: Socket;
  readonly #client: RespClient;
  readonly #memory: ConnectionMemory;
  readonly #schedule: () => void;
  /** Whether the running group is waiting for a disconnect that may lie behind much input. */
  #readsBacklog = false;
  /** Whether reading is paused for one event loop turn to let other clients run. */
  #isYielding = false;
  /** The value of `receivedBytes` at the last call to `checkStalled`. */
  #checkedBytes: number;

  /** `schedule` makes the connection continue, and call `pauseOrResume`. */
  constructor(
    socket: Socket,
    client: RespClient,
    reader: RespRequestReader,
    memory: ConnectionMemory,
    schedule: () => void,
  ) {
    this.#socket = socket;
    this.#client = client;
    this.#memory = memory;
    this.#schedule = schedule;
    this.reader = reader;
    // Keep `position` above 0, even for a command that a previous node has already parsed.
    this.receivedBytes = reader.heldBytes + 1;
    this.#checkedBytes = this.receivedBytes;
    this.caller = new ConnectionCaller(socket, client.server.clock);
    this.patience = new ClientPatience(this.caller);
    this.caller.readAhead = () => {
      this.#readsBacklog = true;
      schedule();
      return this.receivedBytes;
    };
  }

  /** The end of the last command that was parsed. */
  get position(): number {
    return this.receivedBytes - this.reader.heldBytes;
  }

  /** Call when a group of commands has finished. The connection `isIdle` if no other group is running. */
  onGroupEnd(isIdle: boolean): void {
    this.patience.noteReply(this.#client.server.clock.monotonicMs(), isIdle);
    this.caller.continueWait();
    this.#readsBacklog = false;
  }

  /** Returns whether a command is incomplete, and nothing has arrived since the last call. */
  checkStalled(): boolean {
    const hasNewInput = this.receivedBytes > this.#checkedBytes;
    this.#checkedBytes = this.receivedBytes;
    // A paused socket is not stalled: the server stopped reading, and the buffer may hold complete commands.
    return this.reader.heldBytes > 0 && !hasNewInput && !this.#socket.isPaused();
  }

  /** After a large chunk, pauses reading if the time slice is used up, so that other clients are served first. */
  yieldAfter(chunk: Uint8Array): void {
    const { slices } = this.#client.server.resources;
    if (chunk.length < largeChunkBytes || slices.checkTimeLeft() || this.#isYielding) return;
    this.#isYielding = true;
    this.#socket.pause();
    void slices.next().then(() => {
      this.#isYielding = false;
      this.#schedule();
    });
  }

  /** Updates the memory charged for commands that have not run yet. */
  chargeMemory(isEnding: boolean): void {
    const { heldBytes, missingBytes } = this.reader;
    const { transaction, watched } = this.#client;
    const queuedBytes = (transaction?.bytes ?? 0) + watched.size * bytesPerWatch;
    this.#memory.updateRequestCharge(heldBytes, queuedBytes, missingBytes, isEnding);
  }

  /**
   * Applies backpressure while the connection `isBusy`. It reads a little ahead, because only reading detects a
   * disconnect. Otherwise a dead client would keep its place while others wait for memory.
   */
  pauseOrResume(isBusy: boolean): void {
    const usualBytes = this.#client.server.engine ? engineReadAheadBytes : maxReadAheadBytes;
    const isFull = isBusy && this.reader.heldBytes >= (this.#readsBacklog ? maxBacklogBytes : usualBytes);
    if (isFull || this.#isYielding || this.#memory.isWaitingForRequestMemory) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }
}
