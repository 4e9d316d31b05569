/**
 * Checks the invariants of Raft during a run. The simulation sees the state of all nodes at once. It can therefore
 * check the properties of the paper (Raft figure 3) and the rules of the algorithm (figure 2) directly, and finds a
 * fault where it occurs, not only when a client notices it.
 */
import {
  type BasicStatus,
  type Entry,
  type Message,
  MessageType,
  type NodeId,
  type Ready,
  Role,
  type SnapshotMetadata,
  type Status,
} from '#raft';
import { type Check, Violation } from '../violation.ts';
import type { LogDisk } from './disk.ts';
import type { RegisterMachine } from './state-machine.ts';

/** The parts of a node that the checkers use. */
export interface Watched {
  readonly id: NodeId;
  readonly disk: LogDisk;
  status(): Status | undefined;
}

interface CheckerOptions {
  /** All nodes that have ever existed, including stopped and removed ones: their disks count for quorums. */
  readonly nodes: () => readonly Watched[];
  /** Checks to skip, for mutations that must be found by their consequences. */
  readonly without: ReadonlySet<Check>;
}

interface KnownEntry {
  readonly previousTerm: number;
  readonly content: number;
}

interface CommittedEntry {
  readonly term: number;
  readonly content: number;
  /** A leader elected in a later term has the entry. */
  readonly knownInTerm: number;
}

export class Checkers {
  readonly #options: CheckerOptions;
  readonly #leaders = new Map<number, NodeId>();
  readonly #votes = new Map<string, NodeId>();
  /** By index, then term. */
  readonly #entries: Map<number, KnownEntry>[] = [];
  readonly #committed: CommittedEntry[] = [];
  /** Hash of the state after each index. */
  readonly #states: number[] = [];
  readonly #statuses = new Map<NodeId, BasicStatus>();
  #committedIndex = 0;

  constructor(options: CheckerOptions) {
    this.#options = options;
  }

  /** The highest commit index of any node. */
  get committedIndex(): number {
    return this.#committedIndex;
  }

  /** Number of leaders elected so far, one per term. */
  get elections(): number {
    return this.#leaders.size;
  }

  started(id: NodeId, status: BasicStatus): void {
    this.#statuses.set(id, status);
  }

  stopped(id: NodeId): void {
    this.#statuses.delete(id);
  }

  /**
   * Checks one node: applied <= committed <= last; term and commit index never decrease; one leader per term. Called
   * after each change, so that the entries a leader commits are checked against its configuration at that time.
   */
  observed(node: Watched, status: BasicStatus): void {
    const { id } = node;
    const { applied, commit, lastIndex, term, role } = status;
    if (applied > commit || commit > lastIndex)
      this.#fail('order-of-indexes', `node ${id}: applied ${applied}, committed ${commit}, last ${lastIndex}`);
    const before = this.#statuses.get(id);
    if (before !== undefined && (term < before.term || commit < before.commit))
      this.#fail(
        'order-of-indexes',
        `node ${id}: term ${before.term} -> ${term}, commit ${before.commit} -> ${commit}`,
      );
    this.#statuses.set(id, status);
    if (role !== Role.leader) return;
    const leader = this.#leaders.get(term);
    if (leader === undefined) {
      this.#leaders.set(term, id);
      this.#checkVotes(node, term);
    } else if (leader !== id) this.#fail('election-safety', `nodes ${leader} and ${id} both lead term ${term}`);
    if (before !== undefined && commit > before.commit) this.#checkQuorum(node, commit, term);
  }

  /** Checks committed entries that the core returns. */
  handedOut(node: Watched, ready: Ready): void {
    const status = this.#statuses.get(node.id);
    for (const entry of ready.committedEntries) this.#commit(node, entry, status);
  }

  #commit(node: Watched, entry: Entry, status: BasicStatus | undefined): void {
    const { index, term } = entry;
    const content = contentOf(entry);
    const known = this.#committed[index];
    if (known === undefined) {
      this.#committed[index] = { term, content, knownInTerm: status?.term ?? term };
      this.#committedIndex = Math.max(this.#committedIndex, index);
    } else if (known.term !== term || known.content !== content) {
      this.#fail(
        'state-machine-safety',
        `node ${node.id} committed entry ${index} of term ${term}; term ${known.term} was`,
      );
    }
  }

  /** Checks that a majority in each half of its configuration has voted for a leader. */
  #checkVotes(node: Watched, term: number): void {
    const { voters, votersOutgoing } = node.status()!.confState;
    for (const half of [voters, votersOutgoing]) {
      const granted = half.filter((id) => id === node.id || this.#votes.get(`${id}.${term}`) === node.id);
      if (half.length > 0 && 2 * granted.length <= half.length)
        this.#fail(
          'elected-by-a-quorum',
          `node ${node.id} leads term ${term}; of ${half} only ${granted} voted for it`,
        );
    }
  }

  /**
   * Checks that a leader commits entries of its own term which are durable on a majority in each half of its
   * configuration.
   */
  #checkQuorum(node: Watched, index: number, term: number): void {
    const { voters, votersOutgoing } = node.status()!.confState;
    const disks = new Map(this.#options.nodes().map(({ id, disk }) => [id, disk]));
    for (const half of [voters, votersOutgoing]) {
      if (half.length === 0) continue;
      const holders = half.filter((id) => disks.get(id)?.hasDurable(index, term));
      if (2 * holders.length <= half.length)
        this.#fail(
          'committed-on-a-quorum',
          `leader ${node.id} committed entry ${index} in term ${term}, which of ${half} only ${holders} have on disk`,
        );
    }
  }

  /** Checks entries before they are written: log matching, leader append-only, leader completeness. */
  writing(node: Watched, entries: readonly Entry[], isLeader: boolean): void {
    const { disk, id } = node;
    const status = this.#statuses.get(id);
    const [first] = entries;
    if (first === undefined) return;
    if (isLeader && status?.role === Role.leader && first.index <= disk.lastIndex())
      this.#fail('leader-append-only', `leader ${id} of term ${status.term} replaces its entry ${first.index}`);
    let previousTerm = disk.term(first.index - 1);
    for (const entry of entries) {
      if (previousTerm !== undefined) this.#match(id, entry, previousTerm);
      previousTerm = entry.term;
    }
    for (const entry of entries)
      if (this.#leaders.get(entry.term) === id && disk.lastIndex() < entry.index && isLeader)
        if (disk.term(entry.index - 1) !== entry.term) this.#checkComplete(node, entry);
  }

  /**
   * Checks a snapshot before it replaces the log. Later entries must be kept if the log contains its last one. (Raft
   * §7)
   */
  restoring({ id, disk }: Watched, { index, term }: SnapshotMetadata): void {
    if (disk.term(index) === term && disk.lastIndex() > index)
      this.#fail('log-kept', `node ${id} gives up entries ${index + 1}-${disk.lastIndex()} for a snapshot at ${index}`);
  }

  /** Checks that entries with the same index and term are equal, and those before them too. */
  #match(id: NodeId, entry: Entry, previousTerm: number): void {
    const { index, term } = entry;
    const content = contentOf(entry);
    let terms = this.#entries[index];
    if (terms === undefined) {
      terms = new Map();
      this.#entries[index] = terms;
    }
    const known = terms.get(term);
    if (known === undefined) terms.set(term, { previousTerm, content });
    else if (known.previousTerm !== previousTerm || known.content !== content)
      this.#fail('log-matching', `node ${id} has another entry ${index} of term ${term} than an earlier node had`);
  }

  /** Checks that a new leader, when it writes its first entry, has all entries committed in earlier terms. */
  #checkComplete({ id, disk }: Watched, { index: end, term }: Entry): void {
    for (let index = disk.firstIndex(); index <= this.#committedIndex; index++) {
      const committed = this.#committed[index];
      if (committed === undefined || committed.knownInTerm >= term) continue;
      if (index >= end || disk.term(index) !== committed.term)
        this.#fail(
          'leader-completeness',
          `leader ${id} of term ${term} lacks entry ${index} of term ${committed.term}, committed by term ${committed.knownInTerm}`,
        );
    }
  }

  /** Checks that the data a message depends on is durable, and that no node votes for two candidates in one term. */
  sent(node: Watched, message: Message): void {
    const { id, disk } = node;
    const { type, to, term, index } = message;
    const durable = disk.durableHardState;
    if (type === MessageType.voteResponse && !message.reject) {
      this.#vote(id, term, to);
      if (durable.term < term || (durable.term === term && durable.vote !== to))
        this.#fail('durable-before-answer', `node ${id} grants ${to} its vote in term ${term} before that is on disk`);
    } else if (type === MessageType.vote) {
      this.#vote(id, term, id);
      if (durable.term < term)
        this.#fail('durable-before-answer', `node ${id} asks for votes in term ${term} before that is on disk`);
    } else if (type === MessageType.appendResponse && !message.reject && index > disk.durableLastIndex) {
      // The entries of an acknowledgement from an earlier term may have been replaced since. They were durable when the
      // leader of that term sent them. If a quorum had needed them, the later leader that replaced them could not have
      // been elected.
      if (term < durable.term) return;
      this.#fail(
        'durable-before-answer',
        `node ${id} acknowledges entry ${index}, on disk is ${disk.durableLastIndex}`,
      );
    }
  }

  #vote(id: NodeId, term: number, candidate: NodeId): void {
    const key = `${id}.${term}`;
    const known = this.#votes.get(key);
    if (known === undefined) this.#votes.set(key, candidate);
    else if (known !== candidate)
      this.#fail('one-vote-a-term', `node ${id} votes for ${known} and for ${candidate} in term ${term}`);
  }

  /** Checks that indexes are applied in order, without gaps. */
  applying(id: NodeId, applied: number, entry: Entry): void {
    if (entry.index !== applied + 1)
      this.#fail('state-machine-safety', `node ${id} applies entry ${entry.index} after entry ${applied}`);
  }

  /** Checks that all nodes have the same state after an index. */
  applied(id: NodeId, machine: RegisterMachine): void {
    const { applied: index, hash } = machine;
    const known = this.#states[index];
    if (known === undefined) this.#states[index] = hash;
    else if (known !== hash) this.#fail('state-machine-safety', `node ${id} has another state at index ${index}`);
  }

  #fail(check: Check, message: string): void {
    if (!this.#options.without.has(check)) throw new Violation(check, message);
  }
}

function contentOf(entry: Entry): number {
  let hash = entry.type + 1;
  for (const byte of entry.data) hash = Math.imul(hash ^ byte, 0x9e3779b1);
  return hash;
}
