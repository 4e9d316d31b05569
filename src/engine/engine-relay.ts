import { randomBytes } from 'node:crypto';
import type { Clock } from '#base';
import { decodeRelayMessages, encodeRelayMessages, type RelayMessage, RelayTopic } from '#protocol/commands';
import type { RespRelay } from '#redis';
import { textOf } from '#redis';
import type { EngineLink } from './engine-link.ts';
import { internalKeyPrefix } from './names.ts';

const queryChannel = `${internalKeyPrefix}questions`;
const replyChannelOf = (name: string): string => `${internalKeyPrefix}answers:${name}`;
/** How long a query waits for replies. */
const replyTimeoutMs = 250;

interface PendingQuery {
  readonly replies: (readonly Uint8Array[])[];
  readonly finishIfComplete: () => void;
}

/** Lets nodes that share an engine query each other's subscriptions over the engine's pub/sub channels. */
export class EngineRelay implements RespRelay {
  readonly #link: EngineLink;
  readonly #clock: Clock;
  readonly #name = randomBytes(8).toString('hex');
  readonly #pending = new Map<string, PendingQuery>();
  #lastId = 0;
  /** Never called, because the engine itself delivers all other messages. */
  onMessage: RespRelay['onMessage'] = () => {};
  onQuery: RespRelay['onQuery'] = () => [];

  constructor(link: EngineLink, clock: Clock) {
    this.#link = link;
    this.#clock = clock;
  }

  async start(): Promise<void> {
    await this.#link.listener.subscribe('subscribe', queryChannel, (_, message) => this.#replyToQuery(message));
    await this.#link.listener.subscribe('subscribe', replyChannelOf(this.#name), (_, message) =>
      this.#onReply(message),
    );
  }

  /** Does nothing, because the engine itself delivers published messages. */
  send(): void {}

  /** Sends a query to all other nodes. Resolves with the replies that arrive before the timeout. */
  async queryAll(parts: readonly Uint8Array[]): Promise<readonly (readonly Uint8Array[])[]> {
    const id = Buffer.from(String(++this.#lastId));
    const replies: (readonly Uint8Array[])[] = [];
    const message = encodeRelayMessages([{ topic: RelayTopic.ask, parts: [Buffer.from(this.#name), id, ...parts] }]);
    // In a cluster, PUBLISH counts only one server's subscribers, so the query has to wait for its timeout.
    let expectedReplies = Number.POSITIVE_INFINITY;
    return new Promise((resolve, reject) => {
      const finish = (): void => {
        cancelTimeout();
        this.#pending.delete(textOf(id));
        resolve(replies);
      };
      const finishIfComplete = (): void => {
        if (replies.length >= expectedReplies) finish();
      };
      const cancelTimeout = this.#clock.after(replyTimeoutMs, finish);
      this.#pending.set(textOf(id), { replies, finishIfComplete });
      // A query changes no data, so it is sent as a read, which may be retried and does not wait for replicas.
      this.#link.read(undefined, ['PUBLISH', queryChannel, message]).then((subscriberCount) => {
        // One of the subscribers is this node, which does not reply to itself.
        if (!this.#link.isCluster) expectedReplies = Number(subscriberCount) - 1;
        finishIfComplete();
      }, reject);
    });
  }

  #replyToQuery(message: Uint8Array): void {
    const [query] = decodeRelayMessages(message);
    const [from, id, ...parts] = query?.parts ?? [];
    if (!from || !id || textOf(from) === this.#name) return;
    const reply: RelayMessage = { topic: RelayTopic.answer, parts: [id, ...this.onQuery(parts)] };
    this.#link.read(undefined, ['PUBLISH', replyChannelOf(textOf(from)), encodeRelayMessages([reply])]).catch(() => {
      // The querying node proceeds without this reply.
    });
  }

  #onReply(message: Uint8Array): void {
    const [reply] = decodeRelayMessages(message);
    const [id, ...parts] = reply?.parts ?? [];
    const query = id && this.#pending.get(textOf(id));
    if (!query) return;
    query.replies.push(parts.map((part) => new Uint8Array(part)));
    query.finishIfComplete();
  }
}
