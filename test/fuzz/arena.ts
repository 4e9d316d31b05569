import { commands as table } from '#server/simulation';
import { noRedis, RedisEngine } from '../integration/support/redis-engine.ts';
import { type Case, databases, type Step } from './cases.ts';
import { Comparison, type Counts } from './comparison.ts';
import { Connection, ConnectionError, type Reply } from './connection.ts';
import { Finding } from './finding.ts';
import { requestsOf } from './modes.ts';
import { Peer } from './peer.ts';
import { maxValueBytes } from './values.ts';
import { type NodeLimits, WatchedNode } from './watched-node.ts';
import { type Resized, type Words, wordsOf } from './words.ts';

/** Why cases cannot run on this machine, or false. */
export const whyNotFuzzed: string | false =
  noRedis || (process.platform !== 'linux' && 'the CPU time and the memory of a node are read from /proc of Linux');

export interface ArenaOptions {
  /** The file of the command `dcache`. Default: the built one. */
  readonly program?: string | undefined;
  /** Whether errors must have the text of Redis. Default false. */
  readonly hasExactErrors?: boolean | undefined;
}

/** What a step has cost the node. */
export interface Cost {
  readonly cpuMs: number;
  /** The highest growth of its memory. */
  readonly memoryBytes: number;
  /** The size of the requests and replies. */
  readonly movedBytes: number;
}

export interface Outcome {
  /** For each step that has run. */
  readonly costs: readonly Cost[];
  readonly finding?: Finding;
}

/** A node with more memory is replaced before the next case, so that the growth of a step stays visible. */
const renewedAboveBytes = 400 * 1_048_576;
const limits: NodeLimits = { maxValueBytes, maxStepCpuMs: 20_000, maxMemoryBytes: 1_024 * 1_048_576 };
const otherKey = 'key of the other client';

/** A node and a Redis, on which cases run one after the other. */
export class Arena {
  readonly counts: Counts = { commands: 0, compared: 0, succeeded: new Set(), differences: new Map() };
  readonly #options: ArenaOptions;
  #node: WatchedNode | undefined;
  #redis: RedisEngine | undefined;

  constructor(options: ArenaOptions = {}) {
    this.#options = options;
  }

  /** Runs a case with all checks. With `resized`, it only runs on the node, to measure it. */
  async run({ version, steps }: Case, resized?: Resized): Promise<Outcome> {
    if (this.#node && this.#node.memoryBytes > renewedAboveBytes) await this.#stopNode();
    this.#node ??= await WatchedNode.start(this.#options.program, limits);
    this.#redis ??= await RedisEngine.start(1);
    const node = this.#node;
    const [ours, theirs] = [new Peer(node.port), new Peer(this.#redis.nodes[0]!.port)];
    const comparison = resized ? undefined : new Comparison(theirs, this.counts, this.#options.hasExactErrors ?? false);
    const costs: Cost[] = [];
    try {
      node.beginStep();
      await Promise.all([ours.reset(version), theirs.reset(version)]);
      for (const step of steps) costs.push(await this.#step(node, ours, step, comparison, resized));
      if (!comparison) return { costs };
      node.beginStep();
      await node.checkSnapshot();
      for (const database of databases) await comparison.compareContent(ours, database);
      node.check();
      return { costs };
    } catch (error) {
      const finding = await explain(error, node);
      if (costs.length < steps.length) finding.step = costs.length;
      // After a different reply, the node is still in order.
      if (finding.check !== 'reply') await this.#stopNode();
      return { costs, finding };
    } finally {
      ours.close();
      theirs.close();
      if (comparison?.hasRedisFailed) this.#stopRedis();
    }
  }

  async stop(): Promise<void> {
    this.#stopRedis();
    await this.#stopNode();
  }

  async #step(node: WatchedNode, ours: Peer, step: Step, comparison?: Comparison, resized?: Resized): Promise<Cost> {
    const commands = step.drafts.map((draft) => wordsOf(draft, resized));
    this.counts.commands += commands.length;
    node.beginStep();
    node.resetPeak();
    const before = { cpuMs: node.cpuMs, memoryBytes: node.memoryBytes, movedBytes: ours.tested.movedBytes };
    // The write of the other client should share an entry of the log with the step. But the step must not see its key.
    const isBeside = commands.every(([name]) => table.get(name!.toLowerCase())?.keys);
    const write = (): Promise<Reply> => ours.other.send(['SET', otherKey, '1']);
    const [replies, written] = await Promise.all([
      step.mode === 'session'
        ? runSession(node.port, commands)
        : ours.run(step.database, requestsOf(step.mode, commands)),
      isBeside && write(),
    ]);
    const cost = {
      cpuMs: node.cpuMs - before.cpuMs,
      memoryBytes: node.peakBytes - before.memoryBytes,
      movedBytes: ours.tested.movedBytes - before.movedBytes,
    };
    await checkOtherClient(ours.other, written || (await write()));
    node.check();
    if (replies) await comparison?.compare(step, commands, replies);
    return cost;
  }

  async #stopNode(): Promise<void> {
    await this.#node?.stop();
    this.#node = undefined;
  }

  #stopRedis(): void {
    this.#redis?.stop();
    this.#redis = undefined;
  }
}

/** CLIENT KILL and CLIENT PAUSE exist to disturb other clients, so they are left out. */
async function runSession(port: number, commands: readonly Words[]): Promise<undefined> {
  const harmless = commands.filter(([name, subcommand]) => name !== 'CLIENT' || !/^(KILL|PAUSE)$/.test(subcommand!));
  await new Connection(port).finish(harmless);
}

/** The other client has set its key to 1. Transactions must change it, too: one that only writes, and one that reads. */
async function checkOtherClient(other: Connection, written: Reply): Promise<void> {
  const blind = requestsOf('multi', [['SET', otherKey, '2']]);
  const replies = await other.pipeline([...blind, ...requestsOf('multi', [['INCR', otherKey]]), ['GETDEL', otherKey]]);
  if (written.text !== 'OK' || replies.at(-1)!.text !== '3')
    throw new Finding(
      'other client',
      `SET, transactions with SET and INCR, and GETDEL gave ${JSON.stringify([written, ...replies])}`,
    );
}

/** The end of the node explains all other failures. */
async function explain(error: unknown, node: WatchedNode): Promise<Finding> {
  if (error instanceof Finding) return error;
  await node.settle();
  try {
    node.check();
  } catch (finding) {
    return finding as Finding;
  }
  if (error instanceof ConnectionError) return new Finding('connection', error.message);
  throw error;
}
