import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { originOf } from '#backup';
import { utf8 } from '#base';
import { nodeFileSystem, replaceFile } from '#raft';
import type { BackupContext } from '../backup-context.ts';

/** The file contains a single line: `CLUSTER ORIGIN SEQUENCE`. The origin identifies the backup. */
const fileName = 'backup-origin';

type Context = Pick<BackupContext, 'chain' | 'localNode' | 'node'>;

/**
 * Records in the data directory which backup this node's cluster has written to. A backup record lists only the last 16
 * writers, so after more takeovers than that, this file is the only link between the directory and the backup. If the
 * file is then missing or corrupt, the directory is rejected as unrelated.
 */
export class OriginFile {
  /** Resolves when no write is in progress. Never rejects. */
  saved: Promise<void> = Promise.resolve();
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Sets `chain.ownRecord` from the file, if it is valid. An in-memory node (`dataDir` is '') has no file. */
  async load(): Promise<void> {
    const { chain, localNode } = this.#context;
    const { dataDir } = localNode.openLog;
    if (dataDir === '') return;
    const text = await readFile(join(dataDir, fileName), 'utf8').catch(() => '');
    const [, cluster, origin, sequence] = /^(\S+) (\S+) (\d+)\n$/.exec(text) ?? [];
    if (cluster && origin) chain.ownRecord = { cluster, origin, sequence: Number(sequence) };
  }

  /** Writes the file, once per cluster and backup. Call this whenever the last record may have changed. */
  update(): void {
    const { chain, localNode, node } = this.#context;
    const { dataDir } = localNode.openLog;
    const { head, ownRecord } = chain;
    if (dataDir === '' || !head || head.cluster !== node.cluster()) return;
    const { cluster, sequence } = head;
    const origin = originOf(head);
    if (ownRecord?.cluster === cluster && ownRecord.origin === origin) return;
    chain.ownRecord = { cluster, origin, sequence };
    const content = utf8(`${cluster} ${origin} ${sequence}\n`);
    // Ignore errors, because a node must keep running on a full disk.
    this.saved = this.saved.then(() => replaceFile(nodeFileSystem, dataDir, fileName, content)).catch(() => {});
  }
}
