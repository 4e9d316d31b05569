import { utf8 } from '#base';
import { Archive, type ObjectStorage, rebuild } from '#server/simulation';
import type { Check } from '../violation.ts';
import type { Instance, World } from './instance.ts';

/** A replaced cluster that reaches the storage acknowledges no write that was sent this much later, in milliseconds. */
const noticeMs = 3_000;

interface Write {
  readonly key: string;
  readonly history: string;
  readonly sentMs: number;
}

interface Observed extends Pick<World, 'scheduler' | 'bucket' | 'count'> {
  readonly instances: readonly Instance[];
  fail(check: Check, message: string): void;
}

/** Records what clients and the storage see, and checks that only one history goes on, and that no write is lost silently. */
export class Ledger {
  /** The history that has added the last record. Undefined after a claim, until its founder adds the next one. */
  writer: string | undefined;
  /** A history that has seen a standby. It must stop before it is replaced, even without the storage. */
  leased: string | undefined;
  /** Whether an application has learned of a loss since the last `checkData`. */
  isLossTold = false;
  /** When the last acknowledged write of the writer was sent. */
  servedMs = 0;
  operations = 0;
  readonly #site: Observed;
  readonly #replacedMs = new Map<string | undefined, number>();
  #acknowledged: string[] = [];
  /** The storage before each snapshot, because only a snapshot can take its state back. */
  readonly #earlier: ObjectStorage[] = [];

  constructor(site: Observed) {
    this.#site = site;
  }

  written({ history }: Pick<Instance, 'history'>, name: string): void {
    if (name.startsWith('parts/')) this.#earlier.push(this.#site.bucket.frozen());
    if (!name.startsWith('log/') || history === this.writer) return;
    this.#replacedMs.set(this.writer, this.#site.scheduler.nowMs);
    this.writer = history;
  }

  acknowledge({ key, history, sentMs }: Write): void {
    this.operations++;
    this.#acknowledged.push(key);
    if (history === this.writer) {
      this.servedMs = Math.max(this.servedMs, sentMs);
      return;
    }
    const members = this.#site.instances.filter((one) => one.history === history);
    const replacedMs = this.#replacedMs.get(history) ?? 0;
    const calmMs = Math.max(replacedMs, ...members.map(({ troubledMs }) => troubledMs));
    // A founder serves before its second record.
    const isFounder = this.writer === undefined && replacedMs === 0;
    if (!isFounder && sentMs > (history === this.leased ? replacedMs : calmMs + noticeMs))
      this.#site.fail(
        'two-clusters',
        `${members.map(({ id }) => id)} acknowledge a write, but another history has the backup`,
      );
  }

  /** Call it when one cluster has served for a while. With `mayLose`, writes may be missing that have never reached the backup. */
  async checkData({ id, node }: Instance, mayLose: boolean): Promise<void> {
    const site = this.#site;
    const keys = [...this.#acknowledged];
    const found = await node!.replica.requests.readMany(keys.map(utf8));
    const lost = keys.filter((_, at) => !found[at]);
    if (lost.length > 0) site.count('lost writes');
    if (lost.length > 0 && !(mayLose && this.isLossTold))
      site.fail(
        'lost-writes',
        `${id} lacks ${lost.length} acknowledged writes${mayLose ? ', and nobody was told' : ''}: ${lost[0]}`,
      );
    const earlier = [...this.#earlier.splice(0), site.bucket.frozen()];
    for (const storage of lost.length > 0 ? earlier : []) {
      // The first snapshot has no state before it.
      const saved = await rebuild(new Archive(storage)).catch(() => undefined);
      const key = lost.find((one) => saved?.machine.read(utf8(one)));
      if (key) site.fail('lost-writes', `an older state has replaced the backup that had ${key}`);
    }
    this.#acknowledged = this.#acknowledged.filter((key) => !lost.includes(key));
    this.isLossTold = false;
  }
}
