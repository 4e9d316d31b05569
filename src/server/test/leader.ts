import { utf8 } from '#base';
import { CommandType, type NearCacheResponse } from '#protocol';
import { Machine, set } from '#state/testing';
import { HandClock, turn } from '#testing';
import { LogTime } from '../log/log-time.ts';
import { WriteBatcher } from '../log/write-batcher.ts';
import type { NearCache } from '../replica/near/near-cache.ts';
import { NearCaches } from '../replica/near/near-caches.ts';

/** A leader without followers. `apply` applies the appended entries. */
export class Leader {
  readonly clock: HandClock = new HandClock();
  readonly machine: Machine = new Machine(1_048_576);
  readonly near: NearCaches;
  readonly commit: WriteBatcher;
  leaseMs = 300;
  isLeader = true;
  /** If set, the next applied entries fail with this error. */
  fault: Error | undefined;
  #index = 0;
  #appended: (() => void)[] = [];

  constructor() {
    const { inner } = this.machine;
    this.commit = new WriteBatcher(
      (data) =>
        new Promise((resolve, reject) => {
          this.#appended.push(() => {
            if (this.fault) reject(this.fault);
            else resolve(inner.apply({ data, index: ++this.#index }));
          });
        }),
      new LogTime(this.clock),
      1_048_576,
      { near: { admit: (command) => this.near.admit(command) } },
    );
    this.near = new NearCaches({
      grantLease: () => (this.isLeader ? this.leaseMs : 0),
      isLeader: () => this.isLeader,
      settle: () => this.commit.append({ type: CommandType.touch, keys: [] }),
      readStore: async (_, read) => read((key) => inner.read(key)),
      clock: this.clock,
    });
    inner.onChange = ({ key }) => this.near.onKeyChanged(key);
  }

  /** Applies all appended entries. */
  async apply(): Promise<void> {
    await turn();
    for (const one of this.#appended.splice(0)) one();
    await turn();
  }

  /** Number of entries that are not applied yet. */
  get waiting(): number {
    return this.#appended.length;
  }

  async write(key: string, value: string): Promise<void> {
    const written = this.commit.append(set(key, value));
    await this.apply();
    await written;
  }
}

/** A client with a near cache. */
export class Keeper {
  readonly told: NearCacheResponse[] = [];
  readonly cache: NearCache;
  fault: Error | undefined;
  readonly #leader: Leader;
  #ask = 0;

  constructor(leader: Leader) {
    this.#leader = leader;
    this.cache = leader.near.open({
      send: (news) => void this.told.push(news),
      end: (fault) => {
        this.fault = fault;
      },
    });
  }

  ask(): NearCacheResponse {
    this.cache.receive({ leaseRequestId: ++this.#ask, acknowledgedId: 0 });
    return this.told.at(-1)!;
  }

  /** Reads a key. Returns whether it may be cached. */
  async read(key: string): Promise<boolean> {
    return (await this.#leader.near.read(this.cache.id, utf8(key), {})).keep;
  }
}
