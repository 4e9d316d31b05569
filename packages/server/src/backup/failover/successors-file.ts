import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { utf8 } from '@dcache/base';
import { nodeFileSystem, replaceFile } from '@dcache/raft';
import type { BackupContext } from '../backup-context.js';

/** Has one line: the cluster id and the Raft ids, separated by spaces. */
const fileName = 'backup-successors';

/** A small file that is replaced atomically. */
export interface TextFile {
  read(): Promise<string>;
  replace(text: string): Promise<void>;
}

/** Keeps the ids of the `PossibleSuccessors` in the data directory, for a start without the object store. */
export class SuccessorsFile {
  /** Those of the last process. */
  ids: readonly number[] = [];
  /** Resolves when no write is in progress. Never rejects. */
  saved: Promise<void> = Promise.resolve();
  readonly #context: Pick<BackupContext, 'localNode'>;
  #file: TextFile | undefined;
  /** The ids of the last write. Undefined if it has failed. */
  #written: string | undefined = '';

  /** `file` is for simulations. */
  constructor(context: Pick<BackupContext, 'localNode'>, file?: TextFile) {
    this.#context = context;
    this.#file = file;
  }

  async load(): Promise<void> {
    const { dataDir, cluster } = this.#context.localNode.openLog;
    if (dataDir !== '')
      this.#file ??= {
        read: () => readFile(join(dataDir, fileName), 'utf8'),
        replace: (text) => replaceFile(nodeFileSystem, dataDir, fileName, utf8(text)),
      };
    const text = (await this.#file?.read().catch(() => '')) ?? '';
    const [owner, ...ids] = text.trim().split(' ');
    if (owner === cluster) this.ids = ids.map(Number).filter(Number.isSafeInteger);
    this.#written = ids.length > 0 ? undefined : '';
  }

  update(ids: readonly number[]): void {
    const { cluster } = this.#context.localNode.openLog;
    const file = this.#file;
    const line = ids.join(' ');
    if (!file || line === this.#written) return;
    this.#written = line;
    // A node must also run on a full disk. The next call tries again.
    const onFailure = (): void => {
      this.#written = undefined;
    };
    this.saved = this.saved.then(() => file.replace(`${cluster} ${line}\n`)).catch(onFailure);
  }
}
