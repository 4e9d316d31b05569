import { ClientError, type Servers, watchUpdates } from '#client/simulation';
import type { WatchFilter, WatchUpdate } from '#protocol';
import { isBefore, type Position, parsePosition } from '#server/simulation';
import type { VirtualProcess } from '../platform/process.ts';
import { Violation } from '../violation.ts';
import { type ChangeLog, type KnownChange, show } from './change-log.ts';
import { clusterId } from './layout.ts';

/** Reads the revisions of keys as of one moment after the call. 0 for a missing key. */
export type ReadRevisions = (keys: readonly string[]) => Promise<readonly number[]>;

/** The data that an application keeps across restarts of its process. */
interface Kept {
  readonly position: string;
  /** The copy of the watched keys: their revisions. */
  readonly held: Map<string, number>;
}

/**
 * An application that keeps a copy of the watched keys, as described in the manual: it reads them when the watch has
 * started or was compacted, and applies the following changes. Each change must be reported once, in the order of the
 * log, and none may be missing.
 */
export class Watcher {
  readonly #filter: WatchFilter;
  readonly #log: ChangeLog;
  readonly #counted: (what: string) => void;
  #kept: Kept = { position: '', held: new Map() };

  constructor(filter: WatchFilter, log: ChangeLog, counted: (what: string) => void) {
    this.#filter = filter;
    this.#log = log;
    this.#counted = counted;
  }

  /** The position after the last applied change. Undefined before the start. */
  get position(): Position | undefined {
    return positionOf(this.#kept.position);
  }

  /** Watches until its process ends. The next process continues at the same position. */
  async run(servers: Servers, process: VirtualProcess, read: ReadRevisions): Promise<void> {
    const ending = new AbortController();
    process.onEnd(() => ending.abort());
    while (!process.isEnded) {
      try {
        await this.#watch(servers, process, read, ending.signal);
      } catch (error) {
        if (process.isEnded) return;
        // A watch that has not started ends with an error if the server has too many requests.
        if (!(error instanceof ClientError) || error.code !== 'busy') throw error;
        await servers.pause(servers.limit({}, false), 0);
      }
    }
  }

  async #watch(servers: Servers, process: VirtualProcess, read: ReadRevisions, signal: AbortSignal): Promise<void> {
    let { position, held } = this.#kept;
    for await (const update of watchUpdates(servers, this.#filter, position, signal, process.clock)) {
      this.#check(positionOf(position), update);
      if (position === '' || update.hasGap) held = await this.#read(read);
      if (process.isEnded) return;
      held = new Map(held);
      for (const change of update.changes) apply(held, change);
      ({ position } = update);
      this.#kept = { position, held };
    }
  }

  /** Throws a `Violation` if its copy differs from `find`, which returns the revision of a key or undefined. */
  compare(find: (key: string) => number | undefined): void {
    for (const key of this.#log.keys) {
      if (!this.#isWatched(key)) continue;
      const [held, there] = [this.#kept.held.get(key), find(key)];
      if (held !== there) this.#fail(`has revision ${held} of ${key} at ${this.#kept.position}, where it is ${there}`);
    }
  }

  async #read(read: ReadRevisions): Promise<Map<string, number>> {
    const keys = [...this.#log.keys].filter((key) => this.#isWatched(key));
    const revisions = await read(keys);
    return new Map(keys.map((key, at) => [key, revisions[at]!] as const).filter(([, revision]) => revision > 0));
  }

  #check(from: Position | undefined, { changes, position, hasGap }: WatchUpdate): void {
    const to = positionOf(position)!;
    if (from && isBefore(to, from)) this.#fail(`is taken back from ${from.index}-${from.count} to ${position}`);
    if (hasGap) {
      this.#counted('watch compacted');
      if (changes.length > 0) this.#fail('is told changes with the word that some are missing');
      return;
    }
    for (const _ of changes) this.#counted('watch event');
    // The start position was only reported with the first changes.
    const first = changes[0] && positionOf(changes[0].position)!;
    const begin = from ?? (first ? { index: first.index, count: first.count - 1 } : to);
    const expected = [...this.#log.between(begin, to)].filter(({ key }) => this.#isWatched(key));
    for (let i = 0; i < Math.max(changes.length, expected.length); i++) {
      const [told, known] = [changes[i], expected[i]];
      if (told && known && isSame(told, known)) continue;
      const what = told ? `${told.kind} ${nameOf(told.key)} ${told.revision} at ${told.position}` : 'nothing more';
      this.#fail(`is told ${what}, and ${known ? show(known) : 'nothing'} came next; up to ${position}`);
    }
  }

  #isWatched(key: string): boolean {
    const filter = this.#filter;
    return 'prefix' in filter ? key.startsWith(nameOf(filter.prefix)) : filter.keys.some((one) => nameOf(one) === key);
  }

  #fail(what: string): never {
    const filter = 'prefix' in this.#filter ? `${nameOf(this.#filter.prefix)}*` : this.#filter.keys.map(nameOf).join();
    throw new Violation('watch', `a watch of ${filter} ${what}`);
  }
}

type Told = WatchUpdate['changes'][number];

function isSame({ kind, key, revision, position }: Told, known: KnownChange): boolean {
  const { index, count } = positionOf(position)!;
  return (
    kind === (known.kind === 'expire' ? 'touch' : known.kind) &&
    nameOf(key) === known.key &&
    revision === known.revision &&
    index === known.at.index &&
    count === known.at.count
  );
}

/** Ignores changes that are older than the read value. */
function apply(held: Map<string, number>, { kind, key, revision }: Told): void {
  const name = nameOf(key);
  const known = held.get(name) ?? 0;
  if (revision < known) return;
  if (kind === 'set' || kind === 'touch') held.set(name, revision);
  else held.delete(name);
}

function positionOf(text: string): Position | undefined {
  return text === '' ? undefined : parsePosition(text, clusterId);
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}
