import { hostLimits, TextMap } from '#base';
import { nameOf } from '#state';

/** The owner that a script's memory is charged to: `writersOwner`, or the ID of a read-only token. */
export type Owner = string;
/** The shared owner for all clients with write access, which can already flush each other's scripts. */
export const writersOwner: Owner = '';

/** The memory budgets for scripts: one for `writersOwner`, and one shared by all other owners. */
const maxWriterBytes = hostLimits().tables.writerScriptBytes;
const maxReaderBytes = hostLimits().tables.readerScriptBytes;
/** The estimated memory overhead per script. */
const overheadBytes = 512;

interface CachedScript {
  readonly sha: string;
  readonly text: Uint8Array;
}

/** One owner's scripts, oldest first. */
interface Share<Script> {
  /** Scripts in eviction order. `isUsed` records a use since the script was last queued. */
  readonly scripts: Map<Script, { isUsed: boolean }>;
  bytes: number;
}

/** A script's memory. The text counts twice, because it is also a map key. */
const bytesOf = ({ text }: CachedScript): number => 2 * text.length + overheadBytes;

/**
 * Caches scripts by digest. A script stays cached while any owner holds it. Read-only tokens have a separate budget, so
 * they cannot evict writers' scripts. Among readers, eviction targets the token that uses the most memory. Each owner's
 * scripts are evicted in second-chance order.
 */
export class ScriptCache<Script extends CachedScript> {
  readonly #byDigest = new Map<string, Script>();
  /** The same scripts by text, because hashing a short script takes longer than running it. */
  readonly #byText = new TextMap<Script>();
  /** The most recently found script of each length. Comparing bytes is cheaper than building a map key from them. */
  readonly #lastByLength = new Map<number, Script>();
  readonly #shares = new Map<Owner, Share<Script>>();

  get count(): number {
    return this.#byDigest.size;
  }

  /** The total memory charged. A script with several owners is counted once per owner. */
  get bytes(): number {
    let bytes = 0;
    for (const share of this.#shares.values()) bytes += share.bytes;
    return bytes;
  }

  get(sha: string): Script | undefined {
    return this.#byDigest.get(sha);
  }

  /** Looks up a script by its source text. */
  find(text: Uint8Array): Script | undefined {
    const last = this.#lastByLength.get(text.length);
    if (last && Buffer.compare(last.text, text) === 0) return last;
    const found = this.#byText.get(nameOf(text));
    if (found) this.#lastByLength.set(text.length, found);
    return found;
  }

  ownersOf(script: Script): readonly Owner[] {
    return [...this.#shares].filter(([, { scripts }]) => scripts.has(script)).map(([owner]) => owner);
  }

  /**
   * Stores a script, or notes that its owner has used it. Storing may evict other scripts. Returns whether the script
   * is new for this owner.
   */
  store(script: Script, owner: Owner): boolean {
    let share = this.#shares.get(owner);
    const usage = share?.scripts.get(script);
    if (usage) {
      usage.isUsed = true;
      return false;
    }
    share ??= { scripts: new Map(), bytes: 0 };
    this.#shares.set(owner, share);
    // Evict before inserting, so that the new script is kept even if it exceeds the limit by itself.
    share.bytes += bytesOf(script);
    let hasEvicted = true;
    while (hasEvicted) hasEvicted = this.#evictOneIfOverBudget(owner);
    share.scripts.set(script, { isUsed: false });
    this.#byDigest.set(script.sha, script);
    this.#byText.set(nameOf(script.text), script);
    return true;
  }

  /** Moves all scripts from another cache into this one. */
  moveFrom(other: ScriptCache<Script>): void {
    if (other === this) return;
    for (const [owner, { scripts }] of other.#shares)
      for (const script of scripts.keys()) this.store(this.get(script.sha) ?? script, owner);
    other.clear();
  }

  clear(): void {
    for (const map of [this.#byDigest, this.#byText, this.#lastByLength, this.#shares]) map.clear();
  }

  /** Evicts one script if the budget that applies to this owner is exceeded. Returns whether it did. */
  #evictOneIfOverBudget(addingOwner: Owner): boolean {
    const isWriter = addingOwner === writersOwner;
    const competingShares = [...this.#shares].filter(([owner]) => (owner === writersOwner) === isWriter);
    const usedBytes = competingShares.reduce((sum, [, { bytes }]) => sum + bytes, 0);
    if (usedBytes <= (isWriter ? maxWriterBytes : maxReaderBytes)) return false;
    const [owner, share] = competingShares.reduce((largest, next) =>
      next[1].bytes > largest[1].bytes ? next : largest,
    );
    for (const [script, { isUsed }] of share.scripts) {
      share.scripts.delete(script);
      // Second chance: a used script moves to the end of the map, where this loop can reach it again.
      if (isUsed) {
        share.scripts.set(script, { isUsed: false });
        continue;
      }
      share.bytes -= bytesOf(script);
      if (share.bytes === 0) this.#shares.delete(owner);
      if (this.ownersOf(script).length === 0) this.#delete(script);
      return true;
    }
    return false;
  }

  #delete({ sha, text }: Script): void {
    this.#byDigest.delete(sha);
    this.#byText.delete(nameOf(text));
    this.#lastByLength.delete(text.length);
  }
}
