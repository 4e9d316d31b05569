import { setMaxListeners } from 'node:events';
import { type Address, type Clock, formatAddress, type Logger } from '#base';
import type { NodeId } from '#raft';
import { busyProtocol } from './handshake.ts';
import { type DialResult, dialPeer, type PeerIdentity, PeerRefusal, type PeerSecurity } from './peer-socket.ts';

export interface DialsOptions {
  /** Returns this node's identity. Called for each handshake, because the cluster ID may not be known at first. */
  readonly identity: () => PeerIdentity;
  /** The RPC address of a Raft ID; undefined if it is not known. */
  readonly addressOf: (id: NodeId) => Address | undefined;
  /** Returns a peer's direct address, which bypasses its I/O threads. Undefined if the peer has no I/O threads. */
  readonly directAddressOf?: ((id: NodeId) => Address | undefined) | undefined;
  readonly security: PeerSecurity | undefined;
  readonly onOpen: (id: NodeId, connection: OpenDial) => void;
  /** Called when a peer rejects this node's handshake. */
  readonly onRefusal: (id: NodeId, refusal: PeerRefusal, address: Address) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** An established outgoing connection and the route that it takes. */
export interface OpenDial extends DialResult {
  readonly address: Address;
  /** Whether the connection is relayed through one of the peer's I/O threads. */
  readonly isRelayed: boolean;
}

/**
 * Initial and maximum delays of the exponential redial backoff. A leaderless node dials only when it starts an
 * election, so the maximum is below the shortest election timeout, which lets every election dial. The node thus
 * reaches a restarted bootstrap node before that node stops waiting to be contacted (`contactWaitMs`).
 */
const firstRetryMs = 50;
const maxRetryMs = 400;

/** The timeout for dialing a direct address, in milliseconds. A firewall may silently drop the packets. */
const directTimeoutMs = 2_000;
/** Delay before a direct address that did not respond is tried again, in milliseconds. */
const directRetryMs = 30_000;

/**
 * Once more than `maxDials` peers are tracked, a peer's state is deleted unless a dial is pending, or its last backoff
 * ended within `maxDialAgeMs` or is still running.
 */
const maxDials = 64;
const maxDialAgeMs = 60_000;

interface DialState {
  isPending: boolean;
  /** The backoff that follows the next failure. */
  retryMs: number;
  /** The monotonic time at which the current backoff ends. */
  notBeforeMs: number;
  /** When the direct address may be tried again. */
  directNotBeforeMs: number;
  /** The error message of the last attempt, or an empty string if it succeeded. */
  lastFailure: string;
  /** Whether the last attempt found that nothing listens at the address. */
  isRefused: boolean;
}

/** Dials peers with exponential backoff, and at most one attempt per peer at a time. */
export class Dials {
  readonly #options: DialsOptions;
  readonly #dials = new Map<NodeId, DialState>();
  /** Aborts the dials in progress. */
  readonly #stopping = new AbortController();

  constructor(options: DialsOptions) {
    this.#options = options;
    // Every dial listens to this signal, which would trigger Node.js's listener leak warning above ten peers.
    setMaxListeners(0, this.#stopping.signal);
  }

  get pendingCount(): number {
    let count = 0;
    for (const { isPending } of this.#dials.values()) if (isPending) count++;
    return count;
  }

  /** Ends a peer's series of failed attempts. Call this when a connection opens, whichever side has dialed. */
  onConnected(id: NodeId): void {
    const dial = this.#dials.get(id);
    if (!dial?.lastFailure) return;
    dial.lastFailure = '';
    dial.isRefused = false;
    this.#options.logger.info({ peer: id }, 'reached a peer again');
  }

  /** Whether the peer's host refused the last connection attempt. */
  isRefused(id: NodeId): boolean {
    return this.#dials.get(id)?.isRefused ?? false;
  }

  /**
   * Dials a peer at its direct address if it has one, and falls back to its RPC address. Does nothing while an attempt
   * is pending, during the backoff, or if the peer's address is unknown.
   */
  dial(id: NodeId): void {
    const dial = this.#ensureStateIfDue(id);
    if (dial) this.#startAttempt(id, dial, () => this.#connect(id, dial));
  }

  /** Dials the RPC address, to verify that the peer is reachable there. */
  dialRpc(id: NodeId): void {
    const dial = this.#ensureStateIfDue(id);
    if (dial) this.#startAttempt(id, dial, () => this.#connectRpc(id));
  }

  /**
   * Tries to open a direct connection to a peer that is currently connected only through I/O threads, at most once per
   * `directRetryMs`. A peer without a direct address no longer has I/O threads, so its RPC address is used.
   */
  dialDirect(id: NodeId): void {
    const dial = this.#ensureStateIfDue(id);
    const nowMs = this.#options.clock.monotonicMs();
    if (!dial || nowMs < dial.directNotBeforeMs) return;
    dial.directNotBeforeMs = nowMs + directRetryMs;
    const directAddress = this.#options.directAddressOf?.(id);
    this.#startAttempt(id, dial, () => (directAddress ? this.#connectDirect(id, directAddress) : this.#connectRpc(id)));
  }

  /** Opens the extra connection on which a leader announces that it is busy (`BusyLinks`). Undefined on failure. */
  async dialBusyLink(id: NodeId, address: Address): Promise<DialResult | undefined> {
    const { identity, security, logger } = this.#options;
    const protocols = { min: busyProtocol, max: busyProtocol };
    try {
      return await dialPeer(address, id, identity(), this.#stopping.signal, security, protocols);
    } catch (error) {
      logger.debug({ peer: id, err: error }, 'failed to open the peer connection for busy notifications');
      return undefined;
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  /** Returns a peer's dial state, creating it if necessary. Returns undefined if the peer must not be dialed now. */
  #ensureStateIfDue(id: NodeId): DialState | undefined {
    const { clock, addressOf } = this.#options;
    if (this.#dials.size > maxDials) this.#pruneDials();
    const initialState = {
      isPending: false,
      retryMs: firstRetryMs,
      notBeforeMs: 0,
      directNotBeforeMs: 0,
      lastFailure: '',
      isRefused: false,
    };
    const dial = this.#dials.get(id) ?? initialState;
    this.#dials.set(id, dial);
    const mayDial = !this.#stopping.signal.aborted && !dial.isPending && clock.monotonicMs() >= dial.notBeforeMs;
    return mayDial && addressOf(id) ? dial : undefined;
  }

  #startAttempt(id: NodeId, dial: DialState, connect: () => Promise<OpenDial>): void {
    const { clock, addressOf, logger, onOpen, onRefusal } = this.#options;
    const address = addressOf(id)!;
    dial.isPending = true;
    connect().then(
      (connection) => {
        dial.isPending = false;
        dial.retryMs = firstRetryMs;
        if (this.#stopping.signal.aborted) connection.socket.destroy();
        else onOpen(id, connection);
      },
      (error: Error) => {
        dial.isPending = false;
        if (this.#stopping.signal.aborted) return;
        dial.notBeforeMs = clock.monotonicMs() + dial.retryMs;
        dial.retryMs = Math.min(maxRetryMs, dial.retryMs * 2);
        // Warn only when the error changes, not on every attempt.
        const fields = { peer: id, address: formatAddress(address.host, address.port) };
        if (dial.lastFailure !== error.message) logger.warn({ ...fields, fault: error.message }, 'cannot reach a peer');
        dial.lastFailure = error.message;
        dial.isRefused = (error as NodeJS.ErrnoException).code === 'ECONNREFUSED';
        logger.debug({ ...fields, err: error }, 'failed to connect to a peer');
        if (error instanceof PeerRefusal) onRefusal(id, error, address);
      },
    );
  }

  /** Tries the direct address unless it has failed recently, and then the RPC address. */
  async #connect(id: NodeId, dial: DialState): Promise<OpenDial> {
    const { clock, directAddressOf, logger } = this.#options;
    const directAddress = clock.monotonicMs() < dial.directNotBeforeMs ? undefined : directAddressOf?.(id);
    if (!directAddress) return this.#connectRpc(id);
    try {
      return await this.#connectDirect(id, directAddress);
    } catch (error) {
      if (error instanceof PeerRefusal || this.#stopping.signal.aborted) throw error;
      const connection = await this.#connectRpc(id);
      dial.directNotBeforeMs = clock.monotonicMs() + directRetryMs;
      const address = formatAddress(directAddress.host, directAddress.port);
      logger.info(
        { peer: id, address, fault: (error as Error).message },
        'a peer is reachable only through its I/O threads, which is slower; open its gossip port for TCP',
      );
      return connection;
    }
  }

  async #connectRpc(id: NodeId): Promise<OpenDial> {
    const { addressOf, directAddressOf, identity, security } = this.#options;
    const address = addressOf(id)!;
    const connection = await dialPeer(address, id, identity(), this.#stopping.signal, security);
    return { ...connection, address, isRelayed: directAddressOf?.(id) !== undefined };
  }

  async #connectDirect(id: NodeId, address: Address): Promise<OpenDial> {
    const { identity, security, clock } = this.#options;
    const abortController = new AbortController();
    const abort = (): void => abortController.abort();
    const stopping = this.#stopping.signal;
    stopping.addEventListener('abort', abort, { once: true });
    const cancelTimeout = clock.after(directTimeoutMs, abort);
    try {
      return {
        ...(await dialPeer(address, id, identity(), abortController.signal, security)),
        address,
        isRelayed: false,
      };
    } finally {
      cancelTimeout();
      stopping.removeEventListener('abort', abort);
    }
  }

  /** Deletes stale dial states, which accumulate because an in-memory node gets a new ID on every start. */
  #pruneDials(): void {
    const cutoffAtMs = this.#options.clock.monotonicMs() - maxDialAgeMs;
    for (const [id, { isPending, notBeforeMs }] of this.#dials)
      if (!isPending && notBeforeMs < cutoffAtMs) this.#dials.delete(id);
  }
}
