import { DcacheError } from '@dcache/protocol/commands';
import { slotOf } from '@dcache/redis';
import type { EngineLink, EngineSender, OrderedRequest } from './engine-link.js';
import { classifyError, hasEngineCode } from './faults.js';
import type { EngineScript } from './scripts.js';
import type { LaneKind } from './wire/connection.js';
import { type EngineArguments, EngineError, type EngineReply } from './wire/reply.js';

/** Maximum number of reads in a transaction. Their results form a single reply, whose size is limited. */
const maxTransactionReads = 64;
/** Maximum size of a transaction's arguments. A full engine evicts keys to make room for queued commands. */
const maxTransactionBytes = 131_072;

interface Request extends OrderedRequest {
  /** Set if `args` is an EVALSHA of this script. */
  readonly script: EngineScript | undefined;
}

/** The requests for one slot. */
interface Queue {
  readonly waiting: Request[];
  /** Whether a request has found the engine unavailable. */
  hasFailed: boolean;
}

type PipelineLink = Pick<EngineLink, 'isCluster' | 'sendInOrder' | 'tryTransaction'>;

/**
 * Runs the requests of one connection or batch concurrently, but in order within each hash slot. An engine that is not
 * a cluster counts as one slot. The caller limits the number of requests.
 *
 * Each slot has one group of requests in flight, and those that arrive meanwhile form the next group. A cluster can
 * redirect or postpone one command and run the next, so there a group with a write is sent as a transaction.
 */
export class EnginePipeline implements EngineSender {
  readonly #link: PipelineLink;
  readonly #queues = new Map<number, Queue>();

  constructor(link: PipelineLink) {
    this.#link = link;
  }

  read(key: Uint8Array | undefined, args: EngineArguments, lane?: LaneKind): Promise<EngineReply> {
    return this.#add(key, args, /* isRead */ true, lane);
  }

  write(key: Uint8Array | undefined, args: EngineArguments, lane?: LaneKind): Promise<EngineReply> {
    return this.#add(key, args, /* isRead */ false, lane);
  }

  readonly runScript: EngineSender['runScript'] = (script, isRead, keys, args, lane) => {
    const keysAndArgs = [String(keys.length), ...keys, ...args];
    return this.#add(keys[0], ['EVALSHA', script.sha1, ...keysAndArgs], isRead, lane, script).catch((error) => {
      // The command that loads the script was redirected to another server.
      if (!hasEngineCode(error, 'NOSCRIPT')) throw error;
      return this.#add(keys[0], ['EVAL', script.source, ...keysAndArgs], isRead, lane);
    });
  };

  #add(
    key: Uint8Array | undefined,
    args: EngineArguments,
    isRead: boolean,
    lane: LaneKind | undefined,
    script?: EngineScript,
  ): Promise<EngineReply> {
    return new Promise((resolve, reject) => {
      const slot = key && this.#link.isCluster ? slotOf(key) : 0;
      const request = { key, args, isRead, lane, script, resolve, reject };
      const queue = this.#queues.get(slot);
      if (queue) queue.waiting.push(request);
      else void this.#drain(slot, { waiting: [request], hasFailed: false });
    });
  }

  async #drain(slot: number, queue: Queue): Promise<void> {
    const { waiting } = queue;
    this.#queues.set(slot, queue);
    // Yield for one microtask, so that requests issued together form one group.
    await undefined;
    while (waiting.length > 0 && !queue.hasFailed) {
      const needsTransaction = this.#link.isCluster && waiting.some(({ isRead }) => !isRead);
      const group = waiting.splice(0, needsTransaction ? transactionLength(waiting) : waiting.length);
      await (needsTransaction && group.length > 1 ? this.#sendAtomically(group, queue) : this.#send(group, queue));
    }
    this.#queues.delete(slot);
    rejectUnsent(waiting);
  }

  async #send(group: readonly Request[], queue: Queue): Promise<void> {
    queue.hasFailed = (await this.#link.sendInOrder(withScriptSources(group))).some(isOutage);
  }

  async #sendAtomically(group: readonly Request[], queue: Queue): Promise<void> {
    let replies: readonly EngineReply[] | undefined;
    try {
      replies = await this.#link.tryTransaction(withScriptSources(group));
    } catch (error) {
      queue.hasFailed = true;
      for (const { reject } of group) reject(error);
      return;
    }
    for (const [at, request] of group.entries()) {
      const reply = replies?.[at];
      if (reply instanceof EngineError) request.reject(classifyError(reply, request.isRead).error);
      else if (reply !== undefined) request.resolve(reply);
      // The engine has rejected the transaction, for example because of one invalid command. Send each on its own.
      else if (queue.hasFailed) rejectUnsent([request]);
      else await this.#send([request], queue);
    }
  }
}

/** Returns how many of the leading requests fit in one transaction, and at least 1. */
function transactionLength(requests: readonly Request[]): number {
  let reads = 0;
  let bytes = 0;
  for (const [at, { isRead, args }] of requests.entries()) {
    if (isRead) reads++;
    for (const arg of args) bytes += arg.length;
    if (reads > maxTransactionReads || bytes > maxTransactionBytes) return Math.max(1, at);
  }
  return requests.length;
}

/** Sends each script's source with its first use, because a retry after NOSCRIPT would change the order. */
function withScriptSources(group: readonly Request[]): readonly Request[] {
  if (!group.some(({ script }) => script)) return group;
  const loaded = new Set<EngineScript>();
  return group.map((request) => {
    const { script, args } = request;
    if (!script || loaded.has(script)) return request;
    loaded.add(script);
    return { ...request, args: ['EVAL', script.source, ...args.slice(2)] };
  });
}

function isOutage({ code }: DcacheError): boolean {
  return code === 'no-leader' || code === 'unknown-outcome';
}

/** Rejects requests that would otherwise overtake a failed request. */
function rejectUnsent(requests: readonly Request[]): void {
  for (const { reject } of requests)
    reject(
      new DcacheError(
        'no-leader',
        'this command was not run because the engine was unavailable for an earlier command in the pipeline; send both again',
      ),
    );
}
