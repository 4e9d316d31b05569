import { pause } from '#base';
import { RespEncoded } from '#protocol/commands';
import type { RespClient } from '../../command/command.ts';

/** Sending pauses while the client has more unread output than this. */
const maxUnreadBytes = 262_144;
/** Larger data is sent in pieces of this size, so that the client's pace is checked between them. */
const maxPieceBytes = 262_144;
/** How often to check whether a slow client has read its output. */
const pollIntervalMs = 5;
/** The copy is aborted if the client's unread output stays above `maxUnreadBytes` for this long. */
const maxStalledMs = 60_000;

/**
 * Aborts a SYNC copy, such as when the client disconnects, stalls or loses its permission. An empty message means a
 * disconnect, which is not logged.
 */
export class CopyAbortedError extends Error {}

/** Sends a SYNC copy at the pace at which the client reads it, yielding to other clients between chunks. */
export class CopyOutput {
  readonly #client: RespClient;

  constructor(client: RespClient) {
    this.#client = client;
  }

  /** Sends the bytes in pieces, waiting for the client to read them. May reject with a `CopyAbortedError`. */
  async send(bytes: Uint8Array): Promise<void> {
    let at = 0;
    // Push even if `bytes` is empty, so that callers can detect a disconnect that way.
    do {
      await this.#waitForDrain();
      this.#push([bytes.subarray(at, at + maxPieceBytes)]);
      at += maxPieceBytes;
    } while (at < bytes.length);
  }

  async #waitForDrain(): Promise<void> {
    const { server, buffered } = this.#client;
    const { clock, resources } = server;
    if (!resources.slices.checkTimeLeft()) await resources.slices.next();
    const deadlineMs = clock.monotonicMs() + maxStalledMs;
    while (buffered().replies > maxUnreadBytes) {
      if (clock.monotonicMs() > deadlineMs)
        throw new CopyAbortedError(`the client has read nothing for ${maxStalledMs} ms`);
      await pause(clock, pollIntervalMs);
      // An empty push checks that the client is still connected and authorized.
      this.#push([]);
    }
  }

  #push(parts: readonly Uint8Array[]): void {
    const client = this.#client;
    // Recheck access, because after RESET or a new AUTH, revoking the original token would not close the connection.
    if (client.access !== 'admin') throw new CopyAbortedError('the client is no longer an administrator');
    if (!client.server.clients.has(client.id) || !client.push(new RespEncoded(parts))) throw new CopyAbortedError('');
  }
}
