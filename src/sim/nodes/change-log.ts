import { type Change, isBefore, type Position } from '#server/simulation';
import { Violation } from '../violation.ts';

/** A change, as watches must report it. */
export interface KnownChange {
  readonly at: Position;
  readonly kind: Change['kind'];
  readonly key: string;
  readonly revision: number;
  /** The virtual time at which the first node applied it. */
  readonly appliedMs: number;
}

interface Renewal extends Pick<KnownChange, 'kind' | 'revision' | 'appliedMs'> {
  /** The revisions of the keys that the cluster has kept. */
  readonly kept: ReadonlyMap<string, number | undefined>;
}

/**
 * All changes of the cache in the order of the log, as reported by the first node that applied them. All other nodes
 * must report the same.
 */
export class ChangeLog {
  readonly #all: KnownChange[] = [];
  readonly #byIndex = new Map<number, KnownChange[]>();
  readonly #byKey = new Map<string, KnownChange[]>();
  readonly #renewals: Renewal[] = [];
  /** Between these indexes, the survivors of a lost majority can have other entries than the lost nodes had. */
  readonly #forks: { readonly from: number; readonly to: number }[] = [];
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Names of all keys that were ever changed. */
  get keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  /** Records a change on a node. Throws a `Violation` if another node has reported something else. */
  take(node: number, { index, place, kind, key, revision }: Change): void {
    // After a snapshot, the changes are known from other nodes.
    if (kind === 'replaced') return;
    const name = Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
    const known = this.#byIndex.get(index)?.[place];
    const last = this.#all.at(-1);
    const isKnownPlace = last !== undefined && !isBefore(last.at, { index, count: place + 1 });
    if (isKnownPlace && this.#forks.some(({ from, to }) => from < index && index < to)) return;
    if (known === undefined) {
      const change = { at: { index, count: place + 1 }, kind, key: name, revision, appliedMs: this.#nowMs() };
      if (isKnownPlace)
        throw new Violation('watch', `node ${node} makes a change at ${index}-${place + 1} where others made none`);
      this.#all.push(change);
      pushTo(this.#byIndex, index, change);
      pushTo(this.#byKey, name, change);
    } else if (known.kind !== kind || known.key !== name || known.revision !== revision)
      throw new Violation(
        'watch',
        `node ${node} tells ${kind} ${name} ${revision} at ${index}-${place + 1}, others ${show(known)}`,
      );
  }

  /** Records that a node which has applied the log up to `index` leads without a majority. */
  fork(index: number): void {
    this.#forks.push({ from: index, to: (this.#all.at(-1)?.at.index ?? 0) + 1 });
  }

  /** Records that the cluster has begun again at this revision, with the keys for which `revisionOf` has a result. */
  renewed(revision: number, revisionOf: (key: string) => number | undefined): void {
    const kept = new Map(this.#byKey.keys().map((key) => [key, revisionOf(key)]));
    this.#renewals.push({ kind: 'replaced', revision, appliedMs: this.#nowMs(), kept });
  }

  /** Whether the cluster has begun again with this revision of a key. */
  isKept(key: string, revision: number): boolean {
    return this.#renewals.some(({ kept }) => kept.get(key) === revision);
  }

  /** The changes after `from`, up to `to`, in order. */
  *between(from: Position, to: Position): Generator<KnownChange> {
    let low = 0;
    let high = this.#all.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (isBefore(from, this.#all[middle]!.at)) high = middle;
      else low = middle + 1;
    }
    for (let change = this.#all[low]; change && !isBefore(to, change.at); change = this.#all[++low]) yield change;
  }

  /** The first change of a key after this revision. Undefined if there is none. */
  after(key: string, revision: number): Pick<KnownChange, 'kind' | 'revision' | 'appliedMs'> | undefined {
    const all = this.#byKey.get(key) ?? [];
    let at = all.length;
    while (at > 0 && isLater(all[at - 1]!, revision)) at--;
    // A change before a new beginning may have been lost with the nodes that knew it.
    const renewals = this.#renewals.filter((one) => one.revision > revision);
    const sinceMs = renewals.at(-1)?.appliedMs ?? 0;
    return (
      renewals.find(({ kept }) => kept.get(key) !== revision) ?? all.slice(at).find((one) => one.appliedMs >= sinceMs)
    );
  }
}

export function show({ at, kind, key, revision }: KnownChange): string {
  return `${kind} ${key} ${revision} at ${at.index}-${at.count}`;
}

/** For an expired or evicted entry, the revision is that of the removed entry itself. */
function isLater({ kind, revision }: KnownChange, than: number): boolean {
  return kind === 'expired' || kind === 'evicted' ? revision >= than : revision > than;
}

function pushTo<Key>(lists: Map<Key, KnownChange[]>, key: Key, change: KnownChange): void {
  const list = lists.get(key);
  if (list) list.push(change);
  else lists.set(key, [change]);
}
