import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { eventually } from '#testing';
import type { Node } from './harness.ts';
import { RespWire } from './resp-wire.ts';

type Commands = readonly (readonly string[])[];

/** The pause of a client between its rounds leaves the nodes time to start, in milliseconds. */
const pauseMs = 100;

const words = (...commands: readonly string[]): Commands => commands.map((one) => one.split(' '));
const script = "redis.call('HSET', KEYS[1], ARGV[1], 1) return redis.call('HLEN', KEYS[1])";

/** Commands that add one to a count, each time with another id, and the command that reads the count. */
const counters: Record<string, readonly [add: (id: string) => Commands, read: string]> = {
  types: [
    (id) =>
      words(`SADD load:set ${id}`, `ZADD load:zset 1 ${id}`, 'HINCRBY load:hash n 1', 'INCR load:n', 'GET load:n'),
    'GET load:n',
  ],
  stream: [(id) => words(`XADD load:stream * id ${id}`, 'XTRIM load:stream MINID 1'), 'XLEN load:stream'],
  script: [(id) => [['EVAL', script, '1', 'load:script', id]], 'HLEN load:script'],
  transaction: [() => words('MULTI', 'INCR load:multi', 'GET load:multi', 'EXEC'), 'GET load:multi'],
  watch: [
    (id) => words(`WATCH load:${id}`, 'MULTI', `SET load:${id} 1`, `INCR load:watch:${id.split('.')[0]}`, 'EXEC'),
    '',
  ],
};

/** The replies of a node that stops or starts, or that has lost its leader. */
const isAway = (reply: string): boolean => /^\(closed\)|^-(LOADING|CLUSTERDOWN|UNKNOWN)/.test(reply);
const idsIn = (reply: string): string[] => reply.match(/\bnode\d+\.\d+/g) ?? [];

/** Redis clients of all nodes that use all types, scripts, WATCH and waiting commands, while nodes stop gracefully. */
export class RedisLoad {
  readonly #nodes: readonly Node[];
  readonly #clients: Promise<void>[] = [];
  /** For each client, the number of its rounds that have succeeded. */
  readonly #rounds = new Map<string, number>();
  /** For each command that reads a count, its possible range. */
  readonly #counts = new Map<string, { acknowledged: number; sent: number }>();
  readonly #errors = new Set<string>();
  readonly #queues = { list: newQueue(), stream: newQueue() };
  #lastId = 0;
  #isStopped = false;

  constructor(nodes: readonly Node[]) {
    this.#nodes = nodes;
    for (const node of nodes) {
      for (const [name, [add, read]] of Object.entries(counters))
        this.#count(node, name, add, read || `GET load:watch:${node.name}`);
      this.#queue(node, 'list', (id) => `RPUSH load:list ${id}`, 'BLMPOP 0.2 1 load:list LEFT COUNT 5');
      this.#queue(node, 'list', (id) => `LPUSH load:list ${id}`, 'BLPOP load:list 0.2');
      const take = 'XREADGROUP GROUP g c COUNT 5 BLOCK 200 STREAMS load:queue >';
      this.#queue(node, 'stream', (id) => `XADD load:queue * id ${id}`, take);
    }
  }

  static async start(nodes: readonly Node[]): Promise<RedisLoad> {
    const wire = new RespWire(nodes[0]!.rpcPort);
    assert.equal(await wire.send('XGROUP', 'CREATE', 'load:queue', 'g', '$', 'MKSTREAM'), '+OK\r\n');
    wire.close();
    return new RedisLoad(nodes);
  }

  /** Resolves when each client has succeeded several times. */
  async progress(): Promise<void> {
    for (const [name, before] of [...this.#rounds])
      await eventually(`${name} succeeds`, () => this.#errors.size > 0 || this.#rounds.get(name)! >= before + 3);
    assert.deepEqual([...this.#errors], []);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  /** Call it after `stop`. No write is lost or doubled, and each item has gone to one client or is still there. */
  async check(): Promise<void> {
    assert.deepEqual([...this.#errors], []);
    const wire = new RespWire(this.#nodes[0]!.rpcPort);
    try {
      for (const [read, { acknowledged, sent }] of this.#counts) {
        const count = Number(/(\d+)\r\n$/.exec(await wire.send(...read.split(' ')))![1]);
        assert.ok(acknowledged <= count && count <= sent, `${read}: ${count} is not in ${acknowledged} to ${sent}`);
      }
      const { list, stream } = this.#queues;
      list.taken.push(...idsIn(await wire.send('LRANGE', 'load:list', '0', '-1')));
      stream.taken.push(...idsIn(await wire.send(...'XREADGROUP GROUP g c STREAMS load:queue >'.split(' '))));
      for (const [type, { added, taken, unknown }] of Object.entries(this.#queues)) {
        const unique = new Set(taken);
        const doubled = taken.toSorted().filter((id, at, all) => id === all[at - 1]);
        const lost = added.filter((id) => !unique.has(id));
        assert.deepEqual({ type, doubled, lost: lost.slice(unknown) }, { type, doubled: [], lost: [] });
      }
    } finally {
      wire.close();
    }
  }

  #count(node: Node, name: string, add: (id: string) => Commands, read: string): void {
    const count = this.#counts.get(read) ?? { acknowledged: 0, sent: 0 };
    this.#counts.set(read, count);
    const commands = (id: string): Commands => {
      count.sent++;
      return add(id);
    };
    this.#repeat(node, name, commands, () => ++count.acknowledged > 0);
  }

  #queue(node: Node, type: 'list' | 'stream', add: (id: string) => string, take: string): void {
    const queue = this.#queues[type];
    const { added, taken } = queue;
    this.#repeat(
      node,
      add(''),
      (id) => words(add(id)),
      (_, id) => added.push(id) > 0,
    );
    const succeeded = (reply: string): boolean => {
      const ids = idsIn(reply);
      taken.push(...ids);
      return ids.length > 0;
    };
    this.#repeat(
      node,
      take,
      () => words(take),
      succeeded,
      (error) => {
        if (error.startsWith('-UNKNOWN')) queue.unknown += take.includes('COUNT') ? 5 : 1;
      },
    );
  }

  /** `succeeded` receives the last reply of a round without errors, and returns whether it counts as progress. */
  #repeat(
    node: Node,
    what: string,
    commands: (id: string) => Commands,
    succeeded: (reply: string, id: string) => boolean,
    failed: (error: string) => void = () => {},
  ): void {
    const name = `${what} on ${node.name}`;
    this.#rounds.set(name, 0);
    const run = async (): Promise<void> => {
      let wire = new RespWire(node.rpcPort);
      while (!this.#isStopped) {
        const id = `${node.name}.${++this.#lastId}`;
        const replies = await wire.pipeline(commands(id));
        const error = replies.find((reply) => reply.startsWith('-') || isAway(reply));
        if (error && !isAway(error)) this.#errors.add(`${name}: ${error}`);
        if (error) {
          failed(error);
          wire.close();
          wire = new RespWire(node.rpcPort);
        } else if (succeeded(replies.at(-1)!, id)) this.#rounds.set(name, this.#rounds.get(name)! + 1);
        await pause(pauseMs);
      }
      wire.close();
    };
    this.#clients.push(run());
  }
}

/** `unknown` is the number of items that commands with an unknown outcome may have taken. */
function newQueue(): { readonly added: string[]; readonly taken: string[]; unknown: number } {
  return { added: [], taken: [], unknown: 0 };
}
