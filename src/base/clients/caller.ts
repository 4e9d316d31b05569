import type { Clock } from '../time/clock.ts';

/**
 * The client that waits for a write. A node uses it to drop the writes that their clients have abandoned during an
 * outage (docs/design/membership.md#abandoned-writes). Times are on the node's monotonic clock.
 */
export interface Caller {
  /** Whether the client can retry on another node, and so prefers an early error to waiting for this node. */
  readonly failsFast: boolean;
  /** Since when the client has been waiting for a reply. Default: since the write was submitted. */
  readonly sentAtMs?: number;
  /**
   * When the client closed its connection or cancelled the call. Undefined while it is waiting, and infinite if it has
   * left at an unknown time.
   */
  readonly leftAtMs: number | undefined;
  /** When the connection was opened, or was last found to be alive after an outage. The node updates it. */
  checkedAtMs: number;
  /**
   * Makes a connection that limits its input read further, to reach a disconnect behind that input. Returns the total
   * number of bytes received.
   */
  readAhead?: (() => number) | undefined;
}

/** The `Caller` of a connection whose requests are served in order. */
export class ConnectionCaller implements Caller {
  readonly failsFast: boolean;
  readonly openedAtMs: number;
  sentAtMs: number;
  checkedAtMs: number;
  readAhead: (() => number) | undefined = undefined;
  readonly #socket: { readonly destroyed: boolean };
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #endedAtMs: number | undefined;

  constructor(socket: { readonly destroyed: boolean }, clock: Pick<Clock, 'monotonicMs'>, failsFast = false) {
    this.failsFast = failsFast;
    this.#socket = socket;
    this.#clock = clock;
    this.openedAtMs = clock.monotonicMs();
    this.checkedAtMs = this.openedAtMs;
    this.sentAtMs = this.openedAtMs;
  }

  get leftAtMs(): number | undefined {
    return this.#endedAtMs ?? (this.#socket.destroyed ? Number.POSITIVE_INFINITY : undefined);
  }

  /** Call when a new request arrives. Its disconnect may already have been seen. */
  beginWait(): void {
    this.sentAtMs = this.#clock.monotonicMs();
  }

  /** Call when a pipeline advances. This has no effect once the client has left, so the rest is all treated alike. */
  continueWait(): void {
    if (this.leftAtMs === undefined) this.beginWait();
  }

  /** Call when the input ends. A server cannot tell a half-close from a close. */
  readonly end = (): void => {
    this.#endedAtMs ??= this.#clock.monotonicMs();
  };
}
