import { randomBytes } from 'node:crypto';
import type { Clock } from '@dcache/base';
import { decodeRelayMessages, encodeRelayMessages, type RelayMessage, RelayTopic } from '@dcache/protocol/commands';
import type { RespRelay } from '@dcache/redis';
import { textOf } from '@dcache/redis';
import type { EngineLink } from './engine-link.js';
import { ownPrefix } from './names.js';

const questions = `${ownPrefix}questions`;
const answersTo = (name: string): string => `${ownPrefix}answers:${name}`;
/** Time limit for the answers to a question, in milliseconds. */
const maxAnswerMs = 250;

interface Question {
  readonly answers: (readonly Uint8Array[])[];
  readonly answered: () => void;
}

/** Lets nodes with the same engine ask each other for their subscriptions, through channels of the engine. */
export class EngineRelay implements RespRelay {
  readonly #link: EngineLink;
  readonly #clock: Clock;
  readonly #name = randomBytes(8).toString('hex');
  readonly #open = new Map<string, Question>();
  #lastId = 0;
  /** Never called: the engine itself passes all other messages on. */
  onMessage: RespRelay['onMessage'] = () => {};
  onQuestion: RespRelay['onQuestion'] = () => [];

  constructor(link: EngineLink, clock: Clock) {
    this.#link = link;
    this.#clock = clock;
  }

  async start(): Promise<void> {
    await this.#link.listener.subscribe('subscribe', questions, (_, message) => this.#asked(message));
    await this.#link.listener.subscribe('subscribe', answersTo(this.#name), (_, message) => this.#onMessage(message));
  }

  send(): void {}

  async ask(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    const id = Buffer.from(String(++this.#lastId));
    const answers: (readonly Uint8Array[])[] = [];
    const message = encodeRelayMessages([{ topic: RelayTopic.ask, parts: [Buffer.from(this.#name), id, ...parts] }]);
    // In a cluster, PUBLISH counts only the subscribers of one server. Then the time limit ends the question.
    let missing = Number.POSITIVE_INFINITY;
    return new Promise((resolve, reject) => {
      const done = (): void => {
        cancel();
        this.#open.delete(textOf(id));
        resolve(answers);
      };
      const answered = (): void => {
        if (answers.length >= missing) done();
      };
      const cancel = this.#clock.after(maxAnswerMs, done);
      this.#open.set(textOf(id), { answers, answered });
      this.#link.read(undefined, ['PUBLISH', questions, message]).then((count) => {
        // One of the subscribers is this node, which does not answer itself.
        if (!this.#link.isCluster) missing = Number(count) - 1;
        answered();
      }, reject);
    });
  }

  #asked(message: Uint8Array): void {
    const [question] = decodeRelayMessages(message);
    const [from, id, ...parts] = question?.parts ?? [];
    if (!from || !id || textOf(from) === this.#name) return;
    const reply: RelayMessage = { topic: RelayTopic.answer, parts: [id, ...this.onQuestion(parts)] };
    this.#link.read(undefined, ['PUBLISH', answersTo(textOf(from)), encodeRelayMessages([reply])]).catch(() => {
      // The other node continues without this answer.
    });
  }

  #onMessage(message: Uint8Array): void {
    const [answer] = decodeRelayMessages(message);
    const [id, ...parts] = answer?.parts ?? [];
    const question = id && this.#open.get(textOf(id));
    if (!question) return;
    question.answers.push(parts.map((part) => new Uint8Array(part)));
    question.answered();
  }
}
