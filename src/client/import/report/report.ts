import { fromLatin1 } from '#base';
import { databaseCount } from '#protocol';
import { formatBytes, formatKey } from '../../output/format.ts';
import type { Direction } from './direction.ts';

export interface KeyName {
  readonly database: number;
  readonly key: Uint8Array;
}

/** The maximum number of keys in a list, to bound memory use. Additional keys are counted but not listed. */
const maxListed = 200_000;
/** Longer keys are truncated in the report. */
const maxNameBytes = 1_024;

const rowIdOf = ({ database, key }: KeyName): string => `${database} ${fromLatin1(key)}`;

/** A list of keys, each with a description of its problem. */
export class KeyList {
  readonly #rows = new Map<string, { readonly database: number; readonly key: string; readonly reason: string }>();
  #unlistedCount = 0;

  get size(): number {
    return this.#rows.size + this.#unlistedCount;
  }

  add(name: KeyName, reason: string): void {
    const key = String(formatKey(name.key.subarray(0, maxNameBytes), /* isForDisplay */ true));
    if (this.#rows.size < maxListed) this.#rows.set(rowIdOf(name), { database: name.database, key, reason });
    else this.#unlistedCount++;
  }

  /** Whether the key is listed. Returns false for a key that was only counted, because the list was full. */
  has(name: KeyName): boolean {
    return this.#rows.size > 0 && this.#rows.has(rowIdOf(name));
  }

  clear(): void {
    this.#rows.clear();
    this.#unlistedCount = 0;
  }

  /** Removes a listed key. A key that was only counted remains in `size`. */
  delete(name: KeyName): void {
    if (this.#rows.size > 0) this.#rows.delete(rowIdOf(name));
  }

  toJSON(): object {
    return { count: this.size, keys: [...this.#rows.values()] };
  }

  lines(title: string): string[] {
    if (this.size === 0) return [];
    const rows = Array.from(this.#rows.values(), ({ database, key, reason }) => `  db ${database} ${key}: ${reason}`);
    return [
      `${title}: ${formatCount(this.size, 'key')}`,
      ...rows,
      ...(this.#unlistedCount ? [`  and ${this.#unlistedCount} more`] : []),
    ];
  }
}

export function formatCount(count: number, noun: string, plural = `${noun}s`): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? noun : plural}`;
}

export const lossText = ({ target }: Direction): string =>
  `${target} lost keys during the copy: it restarted without its data, or the keys were flushed or evicted`;

export const notEmptyText = ({ target }: Direction, keys: number): string =>
  `${target} has ${formatCount(keys, 'key')}; use --replace to delete existing keys first, or --merge to keep those that are not in the source`;

/** The result of an import or an export. */
export class Report {
  readonly direction: Direction;
  readonly isDryRun: boolean;
  /** The number of keys copied. */
  keys = 0;
  /** The databases that received keys. */
  readonly databases: Set<number> = new Set();
  /** The number of keys that had already expired. */
  expired = 0;
  /** The number of function libraries copied. */
  libraries = 0;
  /** The estimated memory that the data needs, as counted by `--max-bytes`. */
  neededBytes = 0;
  /** The number of keys compared, or undefined if no comparison was run. */
  compared: number | undefined;
  /** The number of compared keys that have no TTL. */
  permanentKeys = 0;
  readonly skipped: KeyList = new KeyList();
  /** Keys that were only partly imported. */
  readonly partial: KeyList = new KeyList();
  readonly different: KeyList = new KeyList();
  /** Problems that make the copy incomplete but are not tied to a single key. */
  readonly problems: Set<string> = new Set();
  /** Informational messages that do not make the copy incomplete. */
  readonly notes: Set<string> = new Set();

  constructor(direction: Direction, isDryRun: boolean) {
    this.direction = direction;
    this.isDryRun = isDryRun;
  }

  get isComplete(): boolean {
    return this.skipped.size + this.partial.size + this.different.size + this.problems.size === 0;
  }

  /** Whether a key is in a database that dcache supports, and is listed neither as skipped nor as partly imported. */
  isFullyCopied(name: KeyName): boolean {
    return name.database < databaseCount && !this.skipped.has(name) && !this.partial.has(name);
  }

  toJSON(): object {
    const { isDryRun, isComplete, keys, expired, libraries, compared, skipped, partial, different } = this;
    return {
      isDryRun,
      isComplete,
      keys,
      expired,
      libraries,
      neededBytes: isDryRun ? this.neededBytes : undefined,
      compared,
      skipped,
      partial,
      different,
      problems: [...this.problems],
      notes: this.#allNotes(),
    };
  }

  lines(): string[] {
    const { isDryRun, compared, different, neededBytes } = this;
    const content = `${formatCount(this.keys, 'key')} and ${formatCount(this.libraries, 'function library', 'function libraries')}`;
    const expired = this.expired > 0 ? `; ${formatCount(this.expired, 'key')} had expired` : '';
    const failure = different.size > 0 ? 'source and target differ' : `the ${this.direction.verb} is incomplete`;
    const outcome = this.isComplete ? 'both sides are equal' : failure;
    return [
      `${isDryRun ? 'would import' : `${this.direction.verb}ed`} ${content}${expired}`,
      ...(isDryRun ? [`memory needed: about ${formatBytes(neededBytes)} of --max-bytes`] : []),
      ...(compared === undefined ? [] : [`compared ${formatCount(compared, 'key')}: ${outcome}`]),
      ...this.#allNotes().map((text) => `note: ${text}`),
      ...this.skipped.lines(isDryRun ? 'would skip' : 'skipped'),
      ...this.partial.lines(isDryRun ? 'would partially import' : `partially ${this.direction.verb}ed`),
      ...different.lines('different'),
      ...Array.from(this.problems, (text) => `problem: ${text}`),
    ];
  }

  /** Adds a note about the databases, because an application that does not select one sees only database 0. */
  #allNotes(): string[] {
    const databases = [...this.databases].sort((a, b) => a - b);
    const last = databases.at(-1);
    if (!last || this.direction.verb !== 'import') return [...this.notes];
    const names = `${databases.length === 1 ? 'database' : 'databases'} ${databases.join(', ')}`;
    const advice = `clients use database 0 unless their URL ends with a number such as /${last}. With dcache run, add --env 'REDIS_URL={url}/${last}'`;
    return [...this.notes, `the keys are in ${names}; ${advice}`];
  }
}
