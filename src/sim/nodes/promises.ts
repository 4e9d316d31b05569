import { type LogStorage, type Message, MessageType, type NodeId } from '#raft';
import { Violation } from '../violation.ts';

/** Maximum number of stored leaders and transfers. A vote may be sent long after it was given. */
const maxHeard = 16;

/**
 * Checks the promises of a node, also across restarts:
 *
 * - If it has sent a vote or acknowledged an entry, both must be on its disk at each start. (Raft figure 2: "Updated on
 *   stable storage before responding to RPCs")
 * - After a message from a leader, it votes for no other node for an election timeout, unless the leader transfers its
 *   leadership. (Thesis §6.4.1)
 */
export class Promises {
  readonly #id: NodeId;
  readonly #electionTimeoutMs: number;
  /**
   * The leaders from which it has received messages, newest last, with the time on the clock of the current process.
   */
  #heard: { readonly term: number; readonly atMs: number }[] = [];
  /** Vote requests because of a leadership transfer, newest last. */
  readonly #transfers: { readonly term: number; readonly to: number }[] = [];
  #vote = { term: 0, to: 0 };
  #entry = { term: 0, index: 0, entryTerm: 0 };

  constructor(id: NodeId, electionTimeoutMs: number) {
    this.#id = id;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /** The node has received a message. `nodeTerm` returns its term. */
  received({ type, term, from, context }: Message, nodeTerm: () => number, nowMs: number): void {
    if (type === MessageType.vote && context !== 0) keep(this.#transfers, { term, to: from });
    if (type !== MessageType.heartbeat || term < nodeTerm()) return;
    keep(this.#heard, { term, atMs: nowMs });
  }

  /** The node sends a message. `storage` is its log. Throws a `Violation` for a forbidden vote. */
  sent({ type, term, to, index, reject }: Message, storage: LogStorage, nowMs: number): void {
    if (reject) return;
    if (type === MessageType.voteResponse) {
      this.#checkHeard(term, to, nowMs);
      this.#vote = { term, to };
    }
    // Within a term, a log only grows. A repeated acknowledgement of fewer entries does not reduce the promise.
    if (type === MessageType.appendResponse && (term > this.#entry.term || index > this.#entry.index))
      this.#entry = { term, index, entryTerm: storage.term(index) ?? 0 };
  }

  #checkHeard(term: number, to: NodeId, nowMs: number): void {
    if (this.#transfers.some((transfer) => transfer.term === term && transfer.to === to)) return;
    const last = this.#heard.findLast((heard) => heard.term < term);
    if (last === undefined || nowMs - last.atMs >= this.#electionTimeoutMs) return;
    const what = `votes for ${to} in term ${term}, ${(nowMs - last.atMs).toFixed(1)} ms after it heard a leader`;
    throw new Violation('lease', `node ${this.#id} ${what}`);
  }

  /** Throws a `Violation` if the log after a restart does not contain the promised data. */
  started(storage: LogStorage): void {
    // The new process has another clock.
    this.#heard = [];
    const { term, vote } = storage.initialState().hardState;
    if (term < this.#vote.term || (term === this.#vote.term && vote !== this.#vote.to))
      this.#fail(`voted for ${this.#vote.to} in term ${this.#vote.term}, and starts in term ${term} with vote ${vote}`);
    const { index, entryTerm, term: toldIn } = this.#entry;
    // A leader of a later term may have replaced the entry.
    if (term > toldIn) return;
    const isThere = index < storage.firstIndex() || storage.term(index) === entryTerm;
    if (term < toldIn || !isThere)
      this.#fail(
        `acknowledged entry ${index} in term ${toldIn}, and starts in term ${term} with ${storage.lastIndex()} entries`,
      );
  }

  #fail(what: string): never {
    throw new Violation('durable-before-answer', `node ${this.#id} ${what}`);
  }
}

function keep<Item>(items: Item[], item: Item): void {
  items.push(item);
  if (items.length > maxHeard) items.shift();
}
