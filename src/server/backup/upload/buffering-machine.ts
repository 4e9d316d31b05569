import { EntryBuffer, type Position } from '#backup';
import { hostLimits } from '#base';
import type { Reply } from '#protocol/commands';
import { CacheStateMachine } from '#state';

/** The maximum size of the entries awaiting upload, in bytes. If it is exceeded, a snapshot is uploaded instead. */
export const maxBufferBytes: number = hostLimits().queues.backupBufferBytes;

/** The state machine of a node with a backup. It keeps copies of the entries that it applies. */
export class BufferingMachine extends CacheStateMachine {
  readonly buffer: EntryBuffer = new EntryBuffer(maxBufferBytes);
  /** Called after each entry. */
  onEntry: () => void = () => {};
  /** False during a restore, and once applying an entry has thrown. An incomplete state must not be backed up. */
  isIntact = true;

  /** Applies and buffers an entry. An entry without an index is being restored from the backup, and is not buffered. */
  override apply(entry: Parameters<CacheStateMachine['apply']>[0]): readonly Reply[] {
    this.isIntact = false;
    const replies = super.apply(entry);
    this.isIntact = true;
    if (entry.index === undefined) return replies;
    this.buffer.add(entry.index, entry.data);
    this.onEntry();
    return replies;
  }

  override async restore(...[chunks, metadata]: Parameters<CacheStateMachine['restore']>): Promise<void> {
    this.isIntact = false;
    await super.restore(chunks, metadata);
    this.isIntact = true;
    this.buffer.restart({ ...this.position, index: metadata?.index ?? 0, stampMs: this.stampMs });
  }

  get position(): Position {
    const { index, stampMs } = this.buffer.last;
    return { index, stampMs, revision: this.revision, hash: this.store.stateHash() };
  }
}
