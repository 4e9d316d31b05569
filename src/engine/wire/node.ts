import { setMaxListeners } from 'node:events';
import { type Address, formatAddress } from '#base';
import type { ConnectionOptions, LaneKind } from './connection.ts';
import { Lane } from './lane.ts';
import { LanePool } from './lane-pool.ts';
import { ReplicatedLane } from './replicated-lane.ts';

/** A server's connections (lanes) for one database and protocol version. Each is opened on demand. */
interface Lanes {
  /** Carries requests that need no confirmation from replicas. */
  readonly data: Lane;
  /** Carries writes that replicas must confirm. */
  readonly writes: ReplicatedLane;
  /** Exclusive connections for blocking commands. */
  readonly blockingPool: LanePool;
  /** Exclusive connections for transactions with watched keys. */
  readonly transactionPool: LanePool;
}

/** An engine server and the connections to it. */
export class EngineNode {
  readonly address: Address;
  /** `host:port`. */
  readonly name: string;
  /** The default connection, for requests to database 0 that need no confirmation from replicas. */
  readonly data: Lane;
  readonly #options: ConnectionOptions;
  readonly #closeController = new AbortController();
  readonly #lanes = new Map<string, Lanes>();
  readonly #makeLanes: (kind: LaneKind) => Lanes;
  /** Identifies the server process, because scan cursors do not survive a restart. Empty if unknown. */
  runId = '';
  /** Whether the server is still loading its data from disk. */
  isLoading = false;
  isSentinel = false;
  /**
   * Whether a cluster's primary may receive requests. After a lost connection, its address can belong to another
   * cluster, so it is `unknown` until discovery has asked it.
   */
  membership: 'confirmed' | 'unknown' | 'foreign' = 'confirmed';
  /** Whether `retire` has been called. */
  isRetired = false;

  /**
   * `replicas` is the number of replicas that must confirm a write. `onLost` is called when a shared connection fails.
   */
  constructor(address: Address, shared: ConnectionOptions, replicas: number, onLost: () => void) {
    const { signal } = this.#closeController;
    // Each connection listens to this signal.
    setMaxListeners(0, signal);
    if (shared.signal.aborted) this.#close();
    else shared.signal.addEventListener('abort', this.#close, { signal });
    const options = { ...shared, signal };
    this.#options = options;
    this.address = address;
    this.name = formatAddress(address.host, address.port);
    this.#makeLanes = (kind) => {
      const createPool = ({ isBlocking }: { readonly isBlocking: boolean }): LanePool =>
        new LanePool(() => new Lane(address, { ...options, isBlocking }, kind, () => {}));
      return {
        data: new Lane(address, options, kind, onLost),
        writes: new ReplicatedLane(new Lane(address, options, kind, onLost), replicas, options.clock),
        // The request timeout does not apply to blocking commands. TCP keepalive detects a lost server instead.
        blockingPool: createPool({ isBlocking: true }),
        transactionPool: createPool({ isBlocking: false }),
      };
    };
    this.data = this.getOrCreateLanes({ database: 0, version: 2 }).data;
  }

  /** Whether the server is connected and has loaded its data. */
  get isReady(): boolean {
    return this.data.isOpen && !this.isLoading && this.membership !== 'foreign';
  }

  /** Whether any shared connection is open. Pooled connections do not count. */
  get isOpen(): boolean {
    return [...this.#lanes.values()].some(({ data, writes }) => data.isOpen || writes.lane.isOpen);
  }

  getOrCreateLanes(kind: LaneKind): Lanes {
    const key = `${kind.database} ${kind.version} ${kind.isBulk === true}`;
    if (!this.#lanes.has(key)) this.#lanes.set(key, this.#makeLanes(kind));
    return this.#lanes.get(key)!;
  }

  /** Closes all connections, including blocked commands' connections, once pending requests have had time to finish. */
  retire(): void {
    if (this.isRetired) return;
    this.isRetired = true;
    this.#options.clock.after(this.#options.timeoutMs, this.#close);
  }

  readonly #close = (): void => this.#closeController.abort();
}
