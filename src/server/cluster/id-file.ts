import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { utf8 } from '#base';
import { nodeFileSystem, replaceFile } from '#raft';
import type { LocalLog } from '../log/local-log.ts';

type Owner = Pick<LocalLog, 'dataDir' | 'cluster'>;

/** A small file that is replaced atomically. */
export interface TextFile {
  read(): Promise<string>;
  replace(text: string): Promise<void>;
}

/** Returns a file in the data directory, or undefined for an in-memory node, which has no such directory. */
export function textFileIn(dataDir: string, name: string): TextFile | undefined {
  if (dataDir === '') return undefined;
  return {
    read: () => readFile(join(dataDir, name), 'utf8'),
    replace: (text) => replaceFile(nodeFileSystem, dataDir, name, utf8(text)),
  };
}

/**
 * Keeps a list of Raft IDs in the data directory. The file has one line: the cluster ID and the Raft IDs, separated by
 * spaces.
 */
export class IdFile {
  /** The IDs that the previous process saved. */
  loadedIds: readonly number[] = [];
  /** Resolves when no write is in progress. Never rejects. */
  pendingWrite: Promise<void> = Promise.resolve();
  readonly #fileName: string;
  readonly #log: () => Owner;
  #file: TextFile | undefined;
  /**
   * The IDs last written, joined by spaces. Undefined forces the next `update` to write, for example after a failure.
   */
  #lastWrittenLine: string | undefined = '';

  /** Simulations pass `file` to replace the file on disk. */
  constructor(name: string, log: () => Owner, file?: TextFile) {
    this.#fileName = name;
    this.#log = log;
    this.#file = file;
  }

  /** Reads the saved IDs. A file that is missing, unreadable or from another cluster counts as empty. */
  async load(): Promise<void> {
    const { dataDir, cluster } = this.#log();
    this.#file ??= textFileIn(dataDir, this.#fileName);
    const text = (await this.#file?.read().catch(() => '')) ?? '';
    const [storedCluster, ...ids] = text.trim().split(' ');
    if (storedCluster === cluster) this.loadedIds = ids.map(Number).filter(Number.isSafeInteger);
    // The saved IDs may be outdated or from another cluster, so the first `update` must replace them.
    this.#lastWrittenLine = ids.length > 0 ? undefined : '';
  }

  /** Saves the IDs in the background if they have changed. Await `pendingWrite` for the write to finish. */
  update(ids: readonly number[]): void {
    const { cluster } = this.#log();
    const file = this.#file;
    const line = ids.join(' ');
    if (!file || line === this.#lastWrittenLine) return;
    this.#lastWrittenLine = line;
    // Tolerate failures, because a node must keep running on a full disk. The next call retries.
    const onFailure = (): void => {
      this.#lastWrittenLine = undefined;
    };
    this.pendingWrite = this.pendingWrite.then(() => file.replace(`${cluster} ${line}\n`)).catch(onFailure);
  }
}
