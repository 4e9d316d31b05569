import assert from 'node:assert/strict';
import { eventually } from '#testing';
import type { Node } from './harness.ts';
import { RespWire } from './resp-wire.ts';

const value = 'x'.repeat(4_000);
/** About 250 results fit. */
const resultsPerBatch = 125;

/** A job fills half of a full cache with results. Each one is read once, and nobody writes it again after a miss. */
export class Batches {
  static readonly flags: readonly string[] = ['--resp', '--max-bytes', '1mb'];
  #batch = 0;

  /** The lowest share of three batches. Before a new cluster switches its algorithm, two in a row can be complete by chance. */
  async lowest(node: Node): Promise<number> {
    return Math.min(await this.run(node, 1), await this.run(node, 1), await this.run(node, 1));
  }

  /** Returns the share of the results of the last batch that were found, in percent. */
  async run(node: Node, batches: number): Promise<number> {
    const wire = new RespWire(node.rpcPort);
    let hits = 0;
    try {
      for (const end = this.#batch + batches; this.#batch < end; this.#batch++) {
        const keys = Array.from({ length: resultsPerBatch }, (_, at) => `result:${this.#batch}:${at}`);
        assert.equal(await wire.send('MSET', ...keys.flatMap((key) => [key, value])), '+OK\r\n');
        // One request has only two seconds, which a node that has just started can exceed on a busy machine.
        const { appliedIndex } = await eventually('the node reports its status', () => node.status());
        const replies = await wire.pipeline(keys.map((key) => ['GET', key]));
        hits = replies.filter((reply) => reply.includes(value)).length;
        await eventually('the reads are in the log', async () => (await node.status()).appliedIndex > appliedIndex);
      }
    } finally {
      wire.close();
    }
    return (100 * hits) / resultsPerBatch;
  }
}
