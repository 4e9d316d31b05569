import { ServerError, type ServerReply } from '#server/simulation';
import type { CacheStep } from '../checker/cache-model.ts';
import { textOf } from '../nodes/requests.ts';
import type { VirtualProcess } from '../platform/process.ts';
import { type Library, RedisClient, type Words } from '../platform/redis-client.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Check } from '../violation.ts';
import type { Period } from './period.ts';

export interface ApplicationWorld {
  readonly scheduler: Scheduler;
  readonly period: Period;
  readonly isIdle: boolean;
  /** What the clients select in their handshake. */
  readonly database: number;
  readonly protocol: 2 | 3;
  /** For each publisher, the numbers of its confirmed messages. */
  readonly published: Map<string, number[]>;
  newId(): number;
  note(text: string): void;
  count(event: string): void;
  fail(check: Check, message: string): void;
}

interface Host {
  readonly id: number;
  readonly node: SimulatedNode;
  readonly process: VirtualProcess;
  /** A cluster that was replaced without a handover answers reads until it notices its successor (docs/guarantees.md#deployments). */
  readonly mayBeStale: () => boolean;
  readonly stopsInOutage: () => boolean;
}

const channel = 'news';
const pushScript = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
/** The longest pause of a caller, in milliseconds. */
const maxPauseMs = 6_000;

/** The program around an embedded node. It counts, locks, queues jobs, publishes, and uses WATCH. */
export class Application {
  /** The requests that have failed. */
  readonly errors: string[] = [];
  /** When the subscriber got its last message. */
  heardMs = 0;
  readonly #world: ApplicationWorld;
  readonly #process: VirtualProcess;
  readonly #name: string;
  readonly #mayBeStale: () => boolean;
  readonly #stopsInOutage: () => boolean;
  readonly #clients: RedisClient[] = [];
  readonly #pending = new Set<{ readonly sentMs: number; readonly commands: readonly Words[] }>();
  readonly #watchedBatches = new WeakSet<readonly Words[]>();
  readonly #pauses = new Set<() => void>();
  #messages = 0;
  #longestWaitMs = 0;
  #waitsSinceMs = 0;

  constructor(world: ApplicationWorld, { id, node, process, mayBeStale, stopsInOutage }: Host) {
    this.#world = world;
    this.#process = process;
    this.#name = `${id}.${world.newId()}`;
    this.#mayBeStale = mayBeStale;
    this.#stopsInOutage = stopsInOutage;
    const { database } = world;
    const connect = (library: Library, protocol = world.protocol): RedisClient =>
      new RedisClient(world.scheduler, { node, process }, library, { database, protocol });
    const shared = connect('ioredis');
    const watching = connect('ioredis');
    const other = connect('node-redis');
    this.#clients.push(shared, watching, other);
    world.published.set(this.#name, []);
    this.#repeat(() => this.#push(shared));
    this.#repeat(() => this.#countOrLock(shared));
    this.#repeat(() => this.#publish(shared));
    this.#repeat(() => this.#deposit(watching));
    this.#repeat(() => world.scheduler.pick([this.#push, this.#countOrLock, this.#deposit]).call(this, other));
    this.#subscribe(connect(world.scheduler.pick(['ioredis', 'node-redis']), 2));
  }

  /** Without the subscriber, for which the end of its connection is the notice of lost messages. */
  get disconnects(): number {
    return this.#clients.reduce((sum, { disconnects }) => sum + disconnects, 0);
  }

  /** When the oldest unanswered request was sent. */
  get waitingSinceMs(): number {
    return Math.min(...[...this.#pending].map(({ sentMs }) => sentMs));
  }

  /** The longest time that a request has waited since `resetWaits`, also if it still waits. */
  get longestWaitMs(): number {
    return Math.max(this.#longestWaitMs, this.#waitedMs(this.waitingSinceMs));
  }

  resetWaits(): void {
    this.#longestWaitMs = 0;
    this.#waitsSinceMs = this.#world.scheduler.nowMs;
  }

  #waitedMs(sentMs: number): number {
    return this.#world.scheduler.nowMs - Math.max(sentMs, this.#waitsSinceMs);
  }

  describe(): string {
    const pending = [...this.#pending].map(({ commands, sentMs }) => `${commands[0]![0]} of ${Math.round(sentMs)}`);
    return `last message at ${Math.round(this.heardMs)}, waits for [${pending}]`;
  }

  /** Ends the pauses of all callers within this time, so that a fault meets requests at each stage. */
  rush(withinMs: number): void {
    for (const end of this.#pauses) this.#process.clock.after(this.#world.scheduler.between(0, withinMs), end);
  }

  /** Does not wait for the reply. KEYS keeps it from sharing a task with the next one. */
  sendScript(): void {
    void this.#call(this.#clients[0]!, [['EVAL', 'return 1', '0']]);
    void this.#call(this.#clients[0]!, [['KEYS', 'none']]);
  }

  #repeat(call: () => Promise<unknown>): void {
    const loop = async (): Promise<never> => {
      for (;;) {
        await this.#pause();
        if (!this.#world.isIdle) await call();
      }
    };
    loop().catch((error: Error) => this.#world.fail('exception', String(error.stack)));
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        if (this.#pauses.delete(end)) resolve();
      };
      this.#pauses.add(end);
      this.#process.clock.after(this.#world.scheduler.between(0, maxPauseMs), end);
    });
  }

  /** For the checker, the list is a counter of its elements. */
  #push(client: RedisClient): Promise<unknown> {
    const { period, scheduler } = this.#world;
    const key = period.keys.jobs;
    const job = `${this.#name}.${this.#world.newId()}`;
    const push = ['RPUSH', key, job];
    const commands = scheduler.pick([[push], [['MULTI'], push, ['EXEC']], [['EVAL', pushScript, '1', key, job]]]);
    return this.#record(period, client, commands, { f: 'add', key, amount: 1 }, (sum) => ({ sum: Number(sum) }));
  }

  #countOrLock(client: RedisClient): Promise<unknown> {
    const { period, scheduler } = this.#world;
    const { counter, lock } = period.keys;
    const record = this.#record.bind(this, period, client);
    const to = this.#name;
    return scheduler.pick([
      () => record([['INCR', counter]], { f: 'add', key: counter, amount: 1 }, (sum) => ({ sum: Number(sum) })),
      () => this.#get(period, client, counter),
      () =>
        record([['SET', lock, to, 'NX']], { f: 'cas', key: lock, from: 'nil', to }, (ok) => ({ swapped: ok === 'OK' })),
      () => record([['DEL', lock]], { f: 'delete', key: lock }, (count) => ({ existed: count === 1 })),
    ])();
  }

  #get(period: Period, client: RedisClient, key: string): Promise<ServerReply | undefined> {
    return this.#record(period, client, [['GET', key]], { f: 'get', key }, (value) =>
      this.#mayBeStale() ? undefined : { value: textOf(value) },
    );
  }

  /** The transaction must find the value that was read under WATCH. This also holds after a loss of writes. */
  async #deposit(client: RedisClient): Promise<void> {
    const { period } = this.#world;
    const key = period.keys.balance;
    if ((await this.#call(client, [['WATCH', key]])) instanceof Error) return;
    const { disconnects } = client;
    const read = await this.#get(period, client, key);
    await this.#pause();
    if (read === undefined || (client.library === 'node-redis' && client.disconnects !== disconnects))
      return void (await this.#call(client, [['UNWATCH']]));
    const commands = [['MULTI'], ['INCR', key], ['EXEC']];
    this.#watchedBatches.add(commands);
    const resultOf = (reply: ServerReply) => (Array.isArray(reply) ? { sum: Number(reply) } : undefined);
    const reply = await this.#record(period, client, commands, { f: 'add', key, amount: 1 }, resultOf);
    if (Array.isArray(reply) && Number(reply) !== Number(textOf(read, '0')) + 1)
      this.#world.fail('lost-watch', `${this.#name} has watched ${textOf(read)}, and its INCR gives ${reply}`);
  }

  async #publish(client: RedisClient): Promise<void> {
    const number = ++this.#messages;
    const reply = await this.#call(client, [['PUBLISH', channel, `${this.#name} ${number}`]]);
    // 0 also stands for an unknown outcome.
    if (typeof reply === 'number' && reply > 0) this.#world.published.get(this.#name)!.push(number);
  }

  #subscribe(client: RedisClient): void {
    const world = this.#world;
    const latest = new Map<
      string,
      { readonly number: number; readonly disconnects: number; readonly period: Period }
    >();
    client.subscribe(channel, (message) => {
      const publisher = message.split(' ')[0]!;
      const heard = { number: Number(message.split(' ')[1]), disconnects: client.disconnects, period: world.period };
      const last = latest.get(publisher);
      latest.set(publisher, heard);
      this.heardMs = world.scheduler.nowMs;
      if (!last) return;
      const what = `${this.#name} gets message ${heard.number} of ${publisher} after ${last.number}`;
      if (heard.number <= last.number) world.fail('messages', what);
      const hasGap = world.published.get(publisher)!.some((number) => last.number < number && number < heard.number);
      if (hasGap && heard.disconnects === last.disconnects) last.period.missedMessage ??= what;
    });
  }

  /** Returns undefined after an error. `resultOf` returns undefined for a request that the history leaves out. */
  async #record(
    { history }: Period,
    client: RedisClient,
    commands: readonly Words[],
    step: CacheStep,
    resultOf: (reply: ServerReply) => object | undefined,
  ): Promise<ServerReply | undefined> {
    const operation = history.invoke(`${this.#name} ${client.library}`, step.key, [step]);
    const reply = await this.#call(client, commands);
    const result = reply instanceof Error ? undefined : resultOf(reply);
    if (result) history.ok(operation, [{ ...step, ...result }]);
    else if (!(reply instanceof UnknownOutcome)) history.fail(operation);
    return reply instanceof Error ? undefined : reply;
  }

  /** Resolves with the last reply, or with an error. */
  async #call(client: RedisClient, commands: readonly Words[]): Promise<ServerReply | Error> {
    const world = this.#world;
    const request = { sentMs: world.scheduler.nowMs, commands };
    this.#pending.add(request);
    const outcome = await client.send(...commands);
    this.#pending.delete(request);
    this.#longestWaitMs = Math.max(this.#longestWaitMs, this.#waitedMs(request.sentMs));
    world.count(`${client.library} request`);
    const error =
      typeof outcome === 'string' ? outcome : outcome.flat().find((reply) => reply instanceof ServerError)?.message;
    if (error === undefined) return outcome.at(-1)!;
    const what = `${commands.map(([name]) => name)} of ${this.#name} by ${client.library}: ${error}`;
    world.note(what);
    this.errors.push(what);
    // A stop during a failover may abort a transaction with a WATCH (docs/design/failover.md#what-clients-see).
    const mayBeAborted = this.#stopsInOutage() && this.#watchedBatches.has(commands);
    if (outcome === 'partly answered' && !mayBeAborted) world.fail('partial-reply', what);
    return typeof outcome === 'string' || error.startsWith('UNKNOWN') ? new UnknownOutcome(what) : new Error(what);
  }
}

class UnknownOutcome extends Error {}
