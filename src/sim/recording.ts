import type { NodeId } from '#raft';

/** The state of a node at one moment, for the page. */
export interface NodeView {
  /** A role of Raft, `down` or `paused`. */
  readonly role: string;
  readonly term: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
}

/** Times are in virtual milliseconds. `isLost` is true if the message never arrived. */
export interface MessageView {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly sentMs: number;
  readonly endMs: number;
  readonly isLost: boolean;
  readonly what: string;
}

/** Interval between recorded states, in virtual milliseconds. Sufficient for an animation. */
const pollIntervalMs = 5;
/** Limits the memory of an endless run. A page could not show more. */
const maxMessages = 400_000;

/** Records a run for the page that plays it. Stores only changes. */
export class Recording {
  readonly messages: MessageView[] = [];
  /** The states of each node, with their start times. */
  readonly nodes: Map<NodeId, (readonly [atMs: number, view: NodeView])[]> = new Map();
  /** The cut links as `from>to`, with their start times. */
  readonly cuts: (readonly [atMs: number, links: readonly string[]])[] = [];
  #polledMs = Number.NEGATIVE_INFINITY;

  message(message: MessageView): void {
    if (this.messages.length < maxMessages) this.messages.push(message);
  }

  /** Called after each step of a run. Records a state only at intervals. */
  poll(nowMs: number, nodes: () => Iterable<readonly [NodeId, NodeView]>, cuts: Iterable<string>): void {
    if (nowMs - this.#polledMs < pollIntervalMs) return;
    this.#polledMs = nowMs;
    const present = new Set<NodeId>();
    for (const [id, view] of nodes()) {
      present.add(id);
      this.#see(nowMs, id, view);
    }
    for (const id of this.nodes.keys()) if (!present.has(id)) this.#see(nowMs, id, gone);
    const links = [...cuts].sort();
    if (links.join() !== (this.cuts.at(-1)?.[1].join() ?? '')) this.cuts.push([nowMs, links]);
  }

  #see(nowMs: number, id: NodeId, view: NodeView): void {
    const known = this.nodes.get(id);
    if (known === undefined) this.nodes.set(id, [[nowMs, view]]);
    else if (!isSame(known.at(-1)![1], view)) known.push([nowMs, view]);
  }
}

/** The node was removed, and its process has ended. */
const gone: NodeView = { role: 'gone', term: 0, firstIndex: 0, lastIndex: 0, commitIndex: 0 };

function isSame(a: NodeView, b: NodeView): boolean {
  return (
    a.role === b.role &&
    a.term === b.term &&
    a.firstIndex === b.firstIndex &&
    a.lastIndex === b.lastIndex &&
    a.commitIndex === b.commitIndex
  );
}
