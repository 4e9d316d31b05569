import type { Random } from '#base';
import { type CacheAction, type CacheStep, HistoryRecorder, type Operation } from '#sim';
import { AcceleratedReader } from './accelerated-reader.ts';
import { type Connection, GrpcConnection, HttpConnection, RespConnection, type Seen } from './connections.ts';
import type { Machine } from './machine.ts';
import { NearReader } from './near-reader.ts';

/**
 * The number of operations on a group of keys. After that, the clients use the next group, so that each history is
 * short enough to be judged.
 */
const operationsAGroup = 600;
const registersAGroup = 3;

/** Clients on every node with every protocol, and the history of their operations. */
export class Workload {
  readonly history: HistoryRecorder<CacheAction> = new HistoryRecorder(() => performance.now());
  /** The times of all responses that need a cluster with a leader. */
  readonly answers: number[] = [];
  readonly counts: Record<'answered' | 'refused' | 'unknown', number> = { answered: 0, refused: 0, unknown: 0 };
  readonly #random: Random;
  readonly #places: readonly { readonly machine: Machine; readonly connection: Connection }[];
  readonly near: NearReader;
  readonly accelerated: AcceleratedReader = new AcceleratedReader(this.history);
  readonly #clients: Promise<void>[] = [];
  #values = 0;
  /** The positions in the history at which the cluster lost its data. */
  readonly #losses: number[] = [];
  #isStopped = false;

  constructor(machines: readonly Machine[], random: Random) {
    this.#random = random;
    this.near = new NearReader(machines, this.history);
    this.#places = machines.flatMap((machine) =>
      [new HttpConnection(machine), new GrpcConnection(machine), new RespConnection(machine)].map((connection) => ({
        machine,
        connection,
      })),
    );
  }

  start(): void {
    for (const { machine, connection } of this.#places) this.#clients.push(this.#work(machine, connection));
    this.#clients.push(this.#readNear());
    for (const machine of new Set(this.#places.map(({ machine }) => machine)))
      this.#clients.push(this.#readAccelerated(machine));
  }

  /** Resolves when all clients have received their last response. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
    for (const { connection } of this.#places) await connection.close();
    await this.near.close();
  }

  /** One of the keys that the clients and the near cache use now. */
  register(): string {
    return registerOf(this.#group, this.#random);
  }

  /** Reads each key several times, because most reads come from memory. */
  async #readNear(): Promise<void> {
    while (!this.#isStopped) {
      const key = this.register();
      for (let count = this.#random.below(8); count >= 0; count--) await this.near.read(key);
      await sleep(this.#random.below(10));
    }
  }

  async #readAccelerated(machine: Machine): Promise<void> {
    while (!this.#isStopped) {
      const isDone = await this.accelerated.read(machine, this.register());
      await sleep(isDone ? this.#random.below(10) : 100);
    }
  }

  /** Call it when the cluster has lost its data: the clients go on with other keys. */
  lose(): void {
    this.#losses.push(this.history.position);
  }

  /**
   * The history. What was answered after a loss for a key from before it has an unknown outcome: the key may have lost
   * its value at any time since.
   */
  judged(): Operation<CacheAction>[] {
    return this.history.operations().map((operation) => {
      const lostAt = this.#losses[lossesBefore(operation.key)];
      const isLost = lostAt !== undefined && operation.returnedAt !== undefined && operation.returnedAt >= lostAt;
      return isLost ? { ...operation, returnedAt: undefined } : operation;
    });
  }

  /** The current group of keys: how often the cluster has lost its data, and a number. */
  get #group(): string {
    return `${this.#losses.length}.${Math.floor(this.history.size / operationsAGroup)}`;
  }

  async #work(machine: Machine, connection: Connection): Promise<void> {
    const name = `${connection.protocol} at ${machine.name}`;
    const seen = new Map<string, Seen>();
    let group = '';
    while (!this.#isStopped) {
      const present = this.#group;
      if (present !== group) seen.clear();
      group = present;
      const isDone = !machine.isClosing && (await this.#operate(name, connection, group, seen));
      await sleep(isDone ? this.#random.below(10) : 50 + this.#random.below(100));
    }
  }

  /** Resolves with whether the command was answered. */
  async #operate(name: string, connection: Connection, group: string, seen: Map<string, Seen>): Promise<boolean> {
    const step = this.#draw(connection, group, seen);
    const { key } = step;
    const level = this.#random.below(2) === 0 ? 'lease' : 'linearizable';
    const operation = this.history.invoke(name, key, [step]);
    const outcome = await connection.send(step, level, seen.get(key));
    this.counts[outcome.status]++;
    if (outcome.status === 'refused') this.history.fail(operation);
    if (outcome.status !== 'answered') return false;
    const { answer, revision } = outcome;
    this.history.ok(operation, [answer]);
    this.answers.push(performance.now());
    if (answer.f === 'get' && revision !== undefined) seen.set(key, { value: answer.value!, revision });
    return true;
  }

  #draw({ protocol }: Connection, group: string, seen: ReadonlyMap<string, Seen>): CacheStep {
    const random = this.#random;
    const draw = random.below(100);
    if (draw < 20) return { f: 'add', key: `count${group}`, amount: 1 + random.below(3) };
    if (protocol === 'RESP' && draw < 40) return this.#drawCollection(group);
    const key = registerOf(group, random);
    if (draw < 55) return { f: 'get', key };
    if (draw < 62) return { f: 'delete', key };
    const value = String(++this.#values);
    const known = protocol === 'RESP' ? { value: 'nil' } : seen.get(key);
    return draw < 80 && known !== undefined
      ? { f: 'cas', key, from: known.value, to: value }
      : { f: 'set', key, value };
  }

  /** Redis clients also use a list as a queue, and a sorted set for scores. */
  #drawCollection(group: string): CacheStep {
    const draw = this.#random.below(6);
    if (draw < 2) return { f: 'push', key: `queue${group}`, value: String(++this.#values) };
    if (draw < 4) return { f: 'pop', key: `queue${group}` };
    const key = `score${group}`;
    return draw === 4 ? { f: 'get', key } : { f: 'add', key, amount: 1 + this.#random.below(3) };
  }
}

/** How often the cluster had lost its data when a client began to use this key. */
function lossesBefore(key: string): number {
  return Number(/\d+/.exec(key)![0]);
}

function registerOf(group: string, random: Random): string {
  return `key${group}-${random.below(registersAGroup)}`;
}

/** Whether the key is no register, which has only one value at a time. */
export function isCounter(key: string): boolean {
  return !key.startsWith('key');
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
