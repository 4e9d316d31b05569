import { pause } from '@dcache/base';
import { RespEncoded } from '@dcache/protocol/commands';
import type { RespClient } from '../../command/command.js';

/** Nothing more is sent while the client has not read this number of bytes. */
const maxUnreadBytes = 262_144;
/** Interval at which a slow client is checked, and the time after which one that reads nothing loses its copy. In milliseconds. */
const checkMs = 5;
const maxStalledMs = 60_000;

/** The client has disconnected, reads nothing, or may no longer get the copy. */
export class CopyEnded extends Error {}

/** Sends a copy of the data as fast as its client reads, and lets other clients be served in between. */
export class CopyOutput {
  readonly #client: RespClient;

  constructor(client: RespClient) {
    this.#client = client;
  }

  /** Rejects with a `CopyEnded`. */
  async send(bytes: Uint8Array): Promise<void> {
    let at = 0;
    do {
      await this.#waitForRoom();
      this.#push([bytes.subarray(at, at + maxUnreadBytes)]);
      at += maxUnreadBytes;
    } while (at < bytes.length);
  }

  async #waitForRoom(): Promise<void> {
    const { server, buffered } = this.#client;
    const { clock, resources } = server;
    if (!resources.slices.hasTime) await resources.slices.next();
    const untilMs = clock.monotonicMs() + maxStalledMs;
    while (buffered().replies > maxUnreadBytes) {
      if (clock.monotonicMs() > untilMs) throw new CopyEnded(`the client has read nothing for ${maxStalledMs} ms`);
      await pause(clock, checkMs);
      this.#push([]);
    }
  }

  #push(parts: readonly Uint8Array[]): void {
    const client = this.#client;
    // After RESET, or AUTH with another token, revoking the token of SYNC would not end the connection.
    if (client.access !== 'write') throw new CopyEnded('the client no longer has write permission');
    if (!client.server.clients.has(client.id) || !client.push(new RespEncoded(parts))) throw new CopyEnded('');
  }
}
