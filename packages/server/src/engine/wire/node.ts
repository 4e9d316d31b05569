import { type Address, formatAddress } from '@dcache/base';
import type { ConnectionOptions, LaneKind } from './connection.js';
import { Lane } from './lane.js';
import { LanePool } from './lane-pool.js';
import { ReplicatedLane } from './replicated-lane.js';

/** The connections to a server for one kind of use. Each is opened when it is needed. */
interface Lanes {
  /** For everything that does not wait for replicas. */
  readonly data: Lane;
  /** For writes that wait for replicas. */
  readonly writes: ReplicatedLane;
  /** For blocking commands. */
  readonly waits: LanePool;
  /** For transactions with watched keys. */
  readonly watched: LanePool;
}

/** One server of the engine, with its connections. */
export class EngineNode {
  readonly address: Address;
  /** `host:port`. */
  readonly name: string;
  /** For database 0, and everything that does not wait for replicas. */
  readonly data: Lane;
  readonly #lanes = new Map<string, Lanes>();
  readonly #makeLanes: (kind: LaneKind) => Lanes;
  /** Identifies this run of the server: its cursors are not valid in another one. Empty if it is unknown. */
  runId = '';
  /** Whether the server is still loading its data from disk. */
  isLoading = false;

  /** `onLost` is called when a connection fails. */
  constructor(address: Address, options: ConnectionOptions, replicas: number, onLost: () => void) {
    this.address = address;
    this.name = formatAddress(address.host, address.port);
    this.#makeLanes = (kind) => {
      const pool = (isBlocking: boolean): LanePool =>
        new LanePool(() => new Lane(address, { ...options, isBlocking }, kind, () => {}));
      return {
        data: new Lane(address, options, kind, onLost),
        writes: new ReplicatedLane(new Lane(address, options, kind, onLost), replicas, options.clock),
        // The request timeout does not apply to blocking commands. TCP keepalive detects a lost server instead.
        waits: pool(true),
        watched: pool(false),
      };
    };
    this.data = this.lanesOf({ database: 0, version: 2 }).data;
  }

  get isOpen(): boolean {
    return [...this.#lanes.values()].some(({ data, writes }) => data.isOpen || writes.lane.isOpen);
  }

  lanesOf(kind: LaneKind): Lanes {
    const key = `${kind.database} ${kind.version} ${kind.isBulk === true}`;
    if (!this.#lanes.has(key)) this.#lanes.set(key, this.#makeLanes(kind));
    return this.#lanes.get(key)!;
  }

  close(): void {
    for (const { data, writes, waits, watched } of this.#lanes.values())
      for (const lane of [data, writes.lane, waits, watched]) lane.close();
  }
}
