import { RespPush, type RespReply } from '@dcache/protocol';
import type { NodeId } from '@dcache/raft';
import { Violation } from '../violation.js';
import { ask, type CacheNode } from './cache-node.js';

const channel = 'news';

/**
 * Checks PUBLISH: a message arrives at most once, those of one publisher arrive in order, and nothing arrives that was
 * not published. Each node has a subscriber and a publisher while its process runs.
 */
export class Messages {
  /** Number of published messages for each publisher. */
  readonly #said = new Map<string, number>();
  readonly #fail: (violation: Violation) => void;
  readonly #publishers = new Map<NodeId, { readonly node: CacheNode; readonly name: string; readonly heard: Heard }>();
  /** The last PUBLISH of each node. It can wait for the counts of other nodes, and a connection runs the next one only after it. */
  readonly #last = new WeakMap<CacheNode, Promise<unknown>>();
  #lives = 0;
  published = 0;
  delivered = 0;

  constructor(fail: (violation: Violation) => void) {
    this.#fail = fail;
  }

  /** Called when a node has started. */
  async join(node: CacheNode): Promise<void> {
    const heard: Heard = new Map();
    this.#publishers.set(node.id, { node, name: `publisher${++this.#lives}`, heard });
    await ask(
      node.connect((reply) => this.#hear(node.id, heard, reply)),
      'subscribe',
      channel,
    );
  }

  /** Publishes the next message on the node. */
  publish(node: CacheNode): Promise<unknown> {
    const publisher = this.#publishers.get(node.id);
    if (publisher?.node !== node) return Promise.resolve();
    const { name } = publisher;
    const number = (this.#said.get(name) ?? 0) + 1;
    this.#said.set(name, number);
    this.published++;
    const send = (): Promise<unknown> => ask(node.connect(), 'publish', channel, `${name} ${number}`);
    const sent = this.#last.get(node)?.then(send, send) ?? send();
    this.#last.set(node, sent);
    return sent;
  }

  /** Whether all `nodes` have received the last message of each publisher. */
  isLevel(nodes: readonly CacheNode[]): boolean {
    const all = nodes.map(({ id }) => this.#publishers.get(id)!);
    return all.every(({ heard }) => all.every(({ name }) => (heard.get(name) ?? 0) === (this.#said.get(name) ?? 0)));
  }

  #hear(at: NodeId, heard: Heard, reply: RespReply): void {
    const [word, , message] = reply instanceof RespPush ? reply.items : [];
    if (word !== 'message' || !(message instanceof Uint8Array)) return;
    this.delivered++;
    const text = Buffer.from(message).toString();
    const [name, number] = text.split(' ') as [string, string];
    const last = heard.get(name) ?? 0;
    if (Number(number) > (this.#said.get(name) ?? 0)) this.#broken(at, `heard ${text}, which nobody had said`);
    else if (Number(number) <= last) this.#broken(at, `heard ${text} after ${name} ${last}`);
    heard.set(name, Number(number));
  }

  #broken(at: NodeId, what: string): void {
    this.#fail(new Violation('messages', `a subscriber on node ${at} ${what}`));
  }
}

/** The number of the last received message for each publisher. */
type Heard = Map<string, number>;
