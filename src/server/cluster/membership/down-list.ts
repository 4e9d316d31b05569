import type { TextFile } from '../id-file.ts';

/** A member or former member that has failed or is shutting down, and has not returned. */
export interface DownNode {
  readonly name: string;
  /** Whether the cluster no longer needs the node, because it has a replacement or is being removed on purpose. */
  readonly isReplaced: boolean;
}

/** The content of a `DownList`, as members exchange it. */
export interface DownRecord {
  /** Increases with each change. */
  readonly version: number;
  /** The earliest failure first. */
  readonly nodes: readonly DownNode[];
}

/** Limits the size of each health report. The earliest failures are dropped first. */
const maxNodes = 64;

/**
 * This node's copy of the cluster's list of failed nodes. The leader changes the list, members exchange it in their
 * health reports, and the highest version wins. A durable node also saves it, so that it survives a restart of all
 * nodes. It is not in the Raft log, because a new kind of entry would prevent a rollback.
 */
export class DownList {
  readonly #cluster: () => string | undefined;
  #record: DownRecord = { version: 0, nodes: [] };
  #file: TextFile | undefined;
  #pendingWrite: Promise<void> = Promise.resolve();
  /** False after a failed write. */
  #isSaved = true;

  constructor(cluster: () => string | undefined) {
    this.#cluster = cluster;
  }

  get record(): DownRecord {
    return this.#record;
  }

  /** Reads the list from `file`, and saves later changes there. Ignores a damaged file, or one of another cluster. */
  async load(file: TextFile | undefined): Promise<void> {
    this.#file = file;
    const text = (await file?.read().catch(() => '')) ?? '';
    this.#record = parseRecord(text, this.#cluster()) ?? this.#record;
  }

  /** Replaces the nodes. Creates a new version only if they differ. */
  set(nodes: readonly DownNode[]): void {
    const newest = nodes.slice(-maxNodes);
    if (!areEqual(newest, this.#record.nodes)) this.#adopt({ version: this.#record.version + 1, nodes: newest });
  }

  /** Adopts another member's copy if it is newer. If two leaders have used the same version, the current one wins. */
  merge(record: DownRecord, isFromLeader: boolean): void {
    const { version, nodes } = this.#record;
    const winsTie = isFromLeader && record.version === version && !areEqual(record.nodes, nodes);
    if (record.version > version || winsTie) this.#adopt(record);
  }

  /** Repeats a write that has failed, for example on a full disk. Call this periodically. */
  retrySave(): void {
    if (!this.#isSaved) this.#save();
  }

  #adopt(record: DownRecord): void {
    this.#record = record;
    this.#save();
  }

  #save(): void {
    const file = this.#file;
    if (!file) return;
    const text = `${JSON.stringify({ cluster: this.#cluster(), ...this.#record })}\n`;
    this.#isSaved = true;
    this.#pendingWrite = this.#pendingWrite
      .then(() => file.replace(text))
      .catch(() => {
        this.#isSaved = false;
      });
  }
}

function areEqual(a: readonly DownNode[], b: readonly DownNode[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ name, isReplaced }, at) => b[at]!.name === name && b[at]!.isReplaced === isReplaced)
  );
}

function parseRecord(text: string, expectedCluster: string | undefined): DownRecord | undefined {
  try {
    const { cluster, version, nodes } = JSON.parse(text) as DownRecord & { readonly cluster: unknown };
    const hasValidNodes = nodes.every((node) => typeof node.name === 'string' && typeof node.isReplaced === 'boolean');
    const isValid = hasValidNodes && Number.isSafeInteger(version) && version >= 0;
    return isValid && cluster === expectedCluster ? { version, nodes } : undefined;
  } catch {
    return undefined;
  }
}
