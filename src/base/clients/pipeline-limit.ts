/** A connection never has more commands waiting or running than this. */
const maxDepth = 256;
/** Fewer commands on the whole node would make its batches inefficient. */
const minTotal = 64;
/** The total grows by one for this many finished commands, and so by a fixed factor in each round trip. */
const commandsPerIncrease = 16;

/**
 * Limits the commands that each Redis connection has waiting or running (docs/design/protocols.md#overload). With fewer
 * of them, a saturated node replies to each connection before its client times out and resends its backlog.
 *
 * Only a client that gives up lowers the limit. Latency never does, because a slow disk raises it too.
 */
export class PipelineLimit {
  /** The number of commands that the pipelining connections share. */
  #total = Number.POSITIVE_INFINITY;
  #pipelineCount = 0;

  /** The limit for one connection. */
  get depth(): number {
    return Math.max(1, Math.min(maxDepth, Math.floor(this.#total / this.#pipelineCount)));
  }

  /** Call when a connection starts or stops pipelining. Closed connections count too, because their writes still run. */
  notePipeline(isActive: boolean): void {
    this.#pipelineCount += isActive ? 1 : -1;
    // No backlog is left. An idle node finishes no commands, so it would otherwise keep a low limit indefinitely.
    if (this.#pipelineCount === 0) this.#total = Number.POSITIVE_INFINITY;
  }

  /** Call when a client has given up on a backlog. */
  halve(): void {
    this.#total = Math.max(minTotal, Math.min(this.#total, maxDepth * this.#pipelineCount) / 2);
  }

  /** Call when `count` commands have finished. */
  grow(count: number): void {
    this.#total += count / commandsPerIncrease;
  }
}
