import { epochOf } from '#server/simulation';
import type { Check } from '../violation.ts';
import type { Instance } from './instance.ts';

/** Checks Raft's promises for the leaders of each cluster, also for those that the backup has elected. */
export class Leaders {
  readonly #fail: (check: Check, message: string) => void;
  /** By history and term: the leader, and the last entry that it has committed. */
  readonly #terms = new Map<string, Map<number, { readonly id: number; readonly index: number }>>();

  constructor(fail: (check: Check, message: string) => void) {
    this.#fail = fail;
  }

  /** Call it periodically, and after each acknowledged write. */
  observe({ id, node, history, isAlone }: Instance): void {
    // The disk of a single instance may be replaced by an older copy.
    if (isAlone || !history || !node?.replica.log.isLeader || node.isStandby || node.replica.serving.phase !== 'open')
      return;
    const { term, commitIndex, firstIndex } = node.replica.log.status();
    const { storage } = node.localNode.openLog;
    const terms = this.#terms.get(history) ?? new Map();
    const other = terms.get(term)?.id ?? id;
    if (other !== id) this.#fail('election-safety', `${other} and ${id} both lead in term ${term}`);
    // Its storage may still lack a part of its log.
    if (storage.term(commitIndex) !== term) return;
    this.#terms.set(history, terms.set(term, { id, index: commitIndex }));
    // A takeover gives up the entries of the abandoned nodes.
    for (const [earlier, { index }] of terms)
      if (
        earlier < term &&
        epochOf(earlier) === epochOf(term) &&
        index >= firstIndex &&
        storage.term(index) !== earlier
      )
        this.#fail('leader-completeness', `${id} leads in term ${term} without entry ${index} of term ${earlier}`);
  }
}
