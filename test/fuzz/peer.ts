import { commands as table } from '#server/simulation';
import { Connection, type Reply } from './connection.ts';
import type { Words } from './words.ts';

/** A client also counts as blocked while its command goes through the log. After so many later writes, it waits for data. */
const waitRounds = 4;

/** Two clients of one server, dcache or Redis: one for the commands under test, and another one. */
export class Peer {
  readonly tested: Connection;
  readonly other: Connection;
  /** Ends the waits of `tested`. */
  readonly #waker: Connection;
  #id = '';

  constructor(port: number) {
    this.tested = new Connection(port);
    this.other = new Connection(port);
    this.#waker = new Connection(port);
  }

  /** Empties the server, and chooses the version of RESP. */
  async reset(version: 2 | 3): Promise<void> {
    await this.greet(version);
    await this.tested.pipeline([['FLUSHALL'], ['FUNCTION', 'FLUSH'], ['SCRIPT', 'FLUSH']]);
  }

  async greet(version: 2 | 3): Promise<void> {
    const [id] = await this.tested.pipeline([
      ['CLIENT', 'ID'],
      ['HELLO', `${version}`],
    ]);
    this.#id = id!.text!;
  }

  /** Returns the replies. A command that waits for data gets the reply for a timeout, however long its timeout is. */
  async run(database: number, requests: readonly Words[]): Promise<readonly Reply[]> {
    const replies: Reply[] = [];
    let batch: Words[] = [['SELECT', `${database}`]];
    for (const words of requests) {
      batch.push(words);
      // One such command at a time, so that the end of one wait cannot hit the next one.
      if (!table.get(words[0]!.toLowerCase())?.canBlock) continue;
      replies.push(...(await this.#withoutWaiting(this.tested.pipeline(batch))));
      batch = [];
    }
    return [...replies, ...(await this.tested.pipeline(batch))].slice(1);
  }

  async #withoutWaiting(answered: Promise<Reply[]>): Promise<Reply[]> {
    let isOpen = true;
    const wake = async (): Promise<void> => {
      for (let rounds = 0; isOpen;) {
        await this.#waker.send(['DEL', 'key of the waker']);
        const { text } = await this.#waker.send(['CLIENT', 'LIST', 'ID', this.#id]);
        if (text?.includes('flags=b') && ++rounds > waitRounds && isOpen)
          await this.#waker.send(['CLIENT', 'UNBLOCK', this.#id]);
      }
    };
    const [replies] = await Promise.all([answered.finally(() => (isOpen = false)), wake()]);
    return replies;
  }

  close(): void {
    for (const connection of [this.tested, this.other, this.#waker]) connection.close();
  }
}
