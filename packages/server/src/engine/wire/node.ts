import { type Address, formatAddress } from '@dcache/base';
import type { ConnectionOptions, LaneKind } from './connection.js';
import { Lane } from './lane.js';
import { LanePool } from './lane-pool.js';
import { ReplicatedLane } from './replicated-lane.js';
import { WaitingLane } from './waiting-lane.js';

/** One server of the engine, with its connections. */
export class EngineNode {
  readonly address: Address;
  /** `host:port`. */
  readonly name: string;
  /** For database 0, and everything that does not wait for replicas. */
  readonly data: Lane;
  readonly #lanes: Lane[] = [];
  readonly #openLane: (kind: LaneKind) => Lane;
  readonly #dataOf = new Map<string, Lane>();
  readonly #writesOf = new Map<string, ReplicatedLane>();
  readonly #waitsOf = new Map<string, WaitingLane>();
  readonly #watchedOf = new Map<string, LanePool>();
  readonly #openWrites: (kind: LaneKind) => ReplicatedLane;
  readonly #openWaits: (kind: LaneKind) => WaitingLane;
  readonly #openWatched: (kind: LaneKind) => LanePool;
  /** Identifies this run of the server: its cursors are not valid in another one. Empty if it is unknown. */
  runId = '';
  /** It has started, and reads its data from its disk. */
  isLoading = false;

  /** `onLost` is called when a connection fails. */
  constructor(address: Address, options: ConnectionOptions, replicas: number, onLost: () => void) {
    this.address = address;
    this.name = formatAddress(address.host, address.port);
    this.#openLane = (kind) => {
      const lane = new Lane(address, options, kind, onLost);
      this.#lanes.push(lane);
      return lane;
    };
    this.#openWrites = (kind) => new ReplicatedLane(this.#openLane(kind), replicas, options.clock);
    // The time limit of requests does not apply to a command that waits. A lost server is noticed by TCP.
    const pool = (kind: LaneKind, isPatient: boolean): LanePool =>
      new LanePool(() => new Lane(address, { ...options, isPatient }, kind, () => {}));
    this.#openWaits = (kind) => new WaitingLane(pool(kind, true), this.data);
    this.#openWatched = (kind) => pool(kind, false);
    this.data = this.dataOf({ database: 0, version: 2 });
  }

  get isOpen(): boolean {
    return this.#lanes.some((lane) => lane.isOpen);
  }

  /** For everything that does not wait for replicas. */
  dataOf(kind: LaneKind): Lane {
    return lazily(this.#dataOf, kind, this.#openLane);
  }

  /** For writes that wait for replicas. */
  writesOf(kind: LaneKind): ReplicatedLane {
    return lazily(this.#writesOf, kind, this.#openWrites);
  }

  /** For commands that wait for data. */
  waitsOf(kind: LaneKind): WaitingLane {
    return lazily(this.#waitsOf, kind, this.#openWaits);
  }

  /** For transactions with watched keys. */
  watchedOf(kind: LaneKind): LanePool {
    return lazily(this.#watchedOf, kind, this.#openWatched);
  }

  close(): void {
    for (const lane of [...this.#lanes, ...this.#waitsOf.values(), ...this.#watchedOf.values()]) lane.close();
  }
}

function lazily<Value>(values: Map<string, Value>, kind: LaneKind, make: (kind: LaneKind) => Value): Value {
  const key = `${kind.database} ${kind.version} ${kind.isBulk === true}`;
  const known = values.get(key);
  if (known) return known;
  const made = make(kind);
  values.set(key, made);
  return made;
}
