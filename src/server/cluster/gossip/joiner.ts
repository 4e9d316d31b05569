import { type Address, type Clock, formatAddress, type Logger, settingName } from '#base';
import type { Seeker } from '#serf';
import type { Gossip } from './gossip.ts';

/** Initial and maximum retry delays. The wait before bootstrapping (`contactWaitMs`) depends on the maximum. */
const firstWaitMs = 500;
const lastWaitMs = 1_000;
/**
 * Retry interval for an address that does not correspond to a known member. A Kubernetes Service name can lead to a
 * different node each time, including this node.
 */
const repeatMs = 30_000;
/** Timeout for one attempt, because a missing machine or a paused process sends no error. */
const tryMs = 5_000;
/** Maximum number of different errors that are logged. Each is logged once. */
const maxLoggedFaults = 8;

/**
 * Joins the gossip pool, retrying in the background because other nodes may start later.
 *
 * Every address is retried until it responds. Otherwise, nodes that found only each other could wait forever if the
 * bootstrap node starts last and has no join addresses. Failed and departed nodes are also retried: a bootstrap node
 * that returns alone may have created a second cluster, which nothing else would detect.
 */
export class Joiner {
  readonly #serf: Pick<Gossip, 'seek'>;
  readonly #addresses: readonly string[];
  readonly #clock: Clock;
  readonly #logger: Logger;
  #seeker: Pick<Seeker, 'start' | 'stop'> | undefined;
  /** The last error of each address. */
  readonly #lastFaultByAddress = new Map<string, { readonly fault: string; readonly isSelf: boolean }>();
  /** The combined errors that were logged while no address responded. */
  readonly #loggedFaults = new Set<string>();
  /**
   * The errors that were logged for each address. They are kept after a success, because a host name can resolve to
   * several addresses, some of which never respond.
   */
  readonly #loggedFaultsByAddress = new Map<string, Set<string>>();
  #combinedFault: string | undefined;
  #hasResponse = false;
  #isStopped = false;
  /** Callbacks waiting for the first response. */
  readonly #waiters = new Set<() => void>();

  constructor(serf: Pick<Gossip, 'seek'>, addresses: readonly Address[], clock: Clock, logger: Logger) {
    this.#serf = serf;
    this.#addresses = [...new Set(addresses.map((address) => formatAddress(address.host, address.port)))];
    this.#clock = clock;
    this.#logger = logger;
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** The combined errors of all addresses. Defined only once all have been tried, and until one responds. */
  get fault(): string | undefined {
    return this.#combinedFault;
  }

  /** Contacts each address in the background until it responds, and again if its node later disappears. */
  start(): void {
    if (this.#addresses.length === 0 || this.#seeker !== undefined || this.#isStopped) return;
    this.#seeker = this.#serf.seek(this.#addresses, {
      again: true,
      repeatMs,
      tryMs,
      firstWaitMs,
      lastWaitMs,
      onFound: (address, who) => this.#onFound(address, who),
      onFault: (address, fault, reason) =>
        this.#onFailure(address, reason === 'closed' ? withPortAdvice(fault) : fault),
    });
    void this.#seeker.start();
  }

  /** Starts the search, and waits for the first response or the time limit. Returns whether there was a response. */
  tryJoin(withinMs: number): Promise<boolean> {
    this.start();
    if (this.#hasResponse || this.#isStopped) return Promise.resolve(this.#hasResponse);
    return new Promise((resolve) => {
      const done = (): void => {
        cancelTimeout();
        this.#waiters.delete(done);
        resolve(this.#hasResponse);
      };
      const cancelTimeout = this.#clock.after(withinMs, done);
      this.#waiters.add(done);
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#seeker?.stop();
    for (const done of this.#waiters) done();
  }

  #onFound(address: string, who: 'other' | 'self'): void {
    if (who === 'self') {
      this.#onFailure(address, `${address}: this is this node's own address`, { isSelf: true });
      return;
    }
    this.#lastFaultByAddress.delete(address);
    if (this.#hasResponse) return;
    this.#hasResponse = true;
    this.#combinedFault = undefined;
    if (this.#loggedFaults.size > 0) this.#logger.info({}, `reached a peer at ${this.#addresses.join(', ')}`);
    for (const done of this.#waiters) done();
    for (const failedAddress of this.#lastFaultByAddress.keys()) this.#logUnreachable(failedAddress);
  }

  #onFailure(address: string, fault: string, { isSelf = false } = {}): void {
    this.#logger.debug({ address, fault }, `cannot reach an address in ${settingName('join')}`);
    this.#lastFaultByAddress.set(address, { fault, isSelf });
    if (this.#hasResponse) this.#logUnreachable(address);
    else if (this.#lastFaultByAddress.size === this.#addresses.length) this.#onAllUnreachable();
  }

  #onAllUnreachable(): void {
    const fault = this.#addresses.map((address) => this.#lastFaultByAddress.get(address)?.fault).join('; ');
    this.#combinedFault = fault;
    if (!markLogged(this.#loggedFaults, fault)) return;
    const retryNote = `retrying about every ${lastWaitMs / 1000} s`;
    this.#logger.warn(
      { waitsForPeers: true },
      `cannot reach any peer at ${this.#addresses.join(', ')}; ${retryNote} (${fault})`,
    );
  }

  #logUnreachable(address: string): void {
    const { fault, isSelf } = this.#lastFaultByAddress.get(address)!;
    if (isSelf) return;
    const loggedFaults = this.#loggedFaultsByAddress.get(address) ?? new Set();
    this.#loggedFaultsByAddress.set(address, loggedFaults);
    if (markLogged(loggedFaults, fault))
      this.#logger.info({ address, fault }, 'failed to join a node at this address; retrying');
  }
}

/** Records an error, and returns whether it should be logged. */
function markLogged(loggedFaults: Set<string>, fault: string): boolean {
  if (loggedFaults.has(fault) || loggedFaults.size >= maxLoggedFaults) return false;
  loggedFaults.add(fault);
  return true;
}

/** Adds the probable reason to the error of a stream that was closed without a reply. */
function withPortAdvice(fault: string): string {
  // The other side closes the stream after the first bytes if its port serves a different protocol, or if it uses a
  // different encryption key.
  return (
    `${fault}; use the port of the other node's ${settingName('addr')}, not its ${settingName('rpc-port')}, ` +
    `and the same ${settingName('encrypt')} key`
  );
}
