import assert from 'node:assert/strict';
import { eventually } from '#testing';
import type { Node } from './harness.ts';
import { RespWire } from './resp-wire.ts';

const value = 'x'.repeat(4_000);
/** About 250 sessions fit. */
const loginsPerRound = 20;

/** Logins into a full cache. Half of the visitors return in the next round, once more three rounds later, and then never. */
export class Sessions {
  static readonly flags: readonly string[] = ['--resp', '--max-bytes', '1mb'];
  #round = 0;

  /** Returns the share of returning visitors that find their session, in percent. */
  async run(node: Node, rounds: number): Promise<number> {
    const wire = new RespWire(node.rpcPort);
    const keysOf = (round: number): string[] =>
      Array.from({ length: loginsPerRound }, (_, at) => `session:${round}:${at}`);
    const visit = async (round: number): Promise<number> => {
      const replies = await wire.pipeline(keysOf(round).flatMap((key, at) => (at % 2 === 0 ? [['GET', key]] : [])));
      return replies.filter((reply) => reply.includes(value)).length;
    };
    let hits = 0;
    try {
      for (const end = this.#round + rounds; this.#round < end; this.#round++) {
        assert.equal(await wire.send('MSET', ...keysOf(this.#round).flatMap((key) => [key, value])), '+OK\r\n');
        hits += (await visit(this.#round - 1)) + (await visit(this.#round - 4));
        // The next log entry can be an earlier report of reads, or part of an election, so wait for two entries.
        for (const marker of ['a', 'b']) await awaitReport(node, wire, `${marker}:${this.#round}`);
      }
    } finally {
      wire.close();
    }
    return (100 * hits) / (rounds * loginsPerRound);
  }
}

/** Reads a new key, which makes the node report its reads, and waits for the next log entry. */
async function awaitReport(node: Node, wire: RespWire, key: string): Promise<void> {
  await wire.send('SET', key, '');
  const { appliedIndex } = await node.status();
  await wire.send('GET', key);
  await eventually('the reads are in the log', async () => (await node.status()).appliedIndex > appliedIndex);
}
