import { type Clock, QueueMap } from '#base';
import {
  addUsage,
  type CallerUsage,
  type Grant,
  noUsage,
  type TokenUsage,
  Usage,
  type UsageCounts,
} from '#protocol/commands';

/** The callers that were active most recently are kept. The totals of their tokens include the others. */
const maxCallers = 1_000;

/** Adds up the usage of all connections, by token and by caller. */
export class UsageTable {
  readonly #clock: Pick<Clock, 'wallMs'>;
  /** The connections that have counted something since the last `collect`, with the time of their first request. */
  #active: (readonly [usage: Usage, sinceMs: number])[] = [];
  readonly #byConnection = new WeakMap<object, Usage>();
  readonly #tokens = new Map<string, UsageCounts & { lastUsedMs: number }>();
  readonly #callers = new QueueMap<string, CallerUsage>();

  constructor(clock: Pick<Clock, 'wallMs'>) {
    this.#clock = clock;
  }

  /** Returns a new counter for a connection. */
  open(token: string, protocol: string, address: string): Usage {
    return new Usage(token, protocol, address, this.#onActive);
  }

  /** Returns the counter for a connection on which each request has its own token. */
  of<Source>(
    connection: object,
    token: string,
    protocol: string,
    addressOf: (source: Source) => string,
    source: Source,
  ): Usage {
    let usage = this.#byConnection.get(connection);
    if (usage?.token !== token) {
      usage = this.open(token, protocol, usage?.address ?? addressOf(source));
      this.#byConnection.set(connection, usage);
    }
    return usage;
  }

  /** Moves the counts of the connections into the table. Call this periodically, to keep `lastUsedMs` accurate. */
  collect(): void {
    for (const [usage, sinceMs] of this.#active.splice(0)) {
      const { token, protocol, address } = usage;
      this.#add({ ...usage.take(), token, protocol, host: address.replace(/:\d*$/, '') }, sinceMs);
    }
  }

  /** Removes and returns all callers, for another thread's `add`. */
  take(): CallerUsage[] {
    const callers = this.callers();
    for (const [key] of [...this.#callers]) this.#callers.delete(key);
    return callers;
  }

  add(callers: readonly CallerUsage[]): void {
    for (const caller of callers) this.#add(caller, this.#clock.wallMs());
  }

  /** Returns the callers, the busiest first. */
  callers(): CallerUsage[] {
    this.collect();
    return Array.from(this.#callers, ([, caller]) => ({ ...caller })).sort(byRequests);
  }

  /** Returns the usage of these tokens and of any that were removed, the busiest first. */
  tokens(grants: readonly Grant[], bytesOf: (database: number) => number = () => 0): TokenUsage[] {
    this.collect();
    const grantsByName = new Map(grants.map((grant) => [grant.name, grant]));
    return Array.from(new Set([...grantsByName.keys(), ...this.#tokens.keys()]), (name) => {
      const { role = '', scope, databases = [] } = grantsByName.get(name) ?? {};
      const liveBytes = [...databases].reduce((sum, database) => sum + bytesOf(database), 0);
      return {
        name,
        role,
        prefix: scope?.prefix ?? '',
        databases,
        liveBytes,
        lastUsedMs: 0,
        ...noUsage(),
        ...this.#tokens.get(name),
      };
    }).sort(byRequests);
  }

  readonly #onActive = (usage: Usage): void => {
    if (this.#active.length >= maxCallers) this.collect();
    this.#active.push([usage, this.#clock.wallMs()]);
  };

  #add(caller: CallerUsage, usedAtMs: number): void {
    const { token, protocol, host } = caller;
    const total = this.#tokens.get(token) ?? { ...noUsage(), lastUsedMs: 0 };
    addUsage(total, caller);
    total.lastUsedMs = Math.max(total.lastUsedMs, usedAtMs);
    this.#tokens.set(token, total);
    const key = `${token} ${protocol} ${host}`;
    const known = this.#callers.get(key);
    if (known) addUsage(known, caller);
    this.#callers.delete(key);
    this.#callers.set(key, known ?? caller);
    if (this.#callers.size > maxCallers) this.#callers.delete(this.#callers.oldestKey()!);
  }
}

const byRequests = (a: UsageCounts, b: UsageCounts): number => b.requests - a.requests;
