import type { EngineCache, EngineLink } from '#engine';
import { EngineBackup } from '#engine';
import type { RestoreResult } from '#protocol';
import { type Command, DcacheError } from '#protocol/commands';
import { keyCountOf, writeSnapshotFile } from '#state';
import type { NodeContext } from '../../api/context/node-context.ts';
import type { AdminHandler, PendingRestore, SavedSnapshot } from '../../api/grpc/admin.ts';
import type { Diagnostics } from '../../api/http/internal.ts';
import { SnapshotFileReader } from '../admin/snapshot-file.ts';
import { EngineRestore } from './engine-restore.ts';

/** The node components that the administrative calls need. */
export interface EngineAdminContext extends NodeContext {
  readonly cache: EngineCache;
  readonly link: EngineLink;
  readonly diagnostics: Diagnostics;
  /** Stops the node. */
  readonly stop: () => void;
}

/** Implements the administrative calls in engine mode, where an external Redis-compatible server holds the data. */
export class EngineAdmin implements AdminHandler {
  readonly diagnostics: Diagnostics;
  readonly #context: EngineAdminContext;
  #isSnapshotInProgress = false;

  constructor(context: EngineAdminContext) {
    this.#context = context;
    this.diagnostics = context.diagnostics;
  }

  transferLeadership(): Promise<string> {
    return Promise.reject(
      new DcacheError('unsupported', 'there is no leader with --engine; the engine elects its own primary'),
    );
  }

  setMaxBytes(): Promise<void> {
    return Promise.reject(new DcacheError('unsupported', 'with --engine, change the memory limit in the engine'));
  }

  /** Returns the function that stops this node. Rejects if `id` names another node. */
  async leave(id: string | undefined): Promise<() => void> {
    if (id === undefined || id === this.#context.settings.id) return this.#context.stop;
    throw new DcacheError(
      'unsupported',
      `nodes do not form a cluster with --engine; send the request directly to ${id}`,
    );
  }

  /** Copies the engine's data into a snapshot. Other saves and restores are rejected until the caller closes it. */
  async saveSnapshot(): Promise<SavedSnapshot> {
    const { link, clock, logger, settings } = this.#context;
    // A cluster that restores the snapshot needs the same limit.
    const { id, maxBytes } = settings;
    this.#beginSnapshotOperation();
    try {
      const store = await new EngineBackup(link, clock, logger, maxBytes).run();
      const entries = keyCountOf(store);
      const { liveBytes } = store.stats();
      const stampMs = store.nowMs;
      const snapshot = store.snapshot();
      return {
        // An engine has no Raft log, so the snapshot has no log position.
        moment: { entries, liveBytes, id, cluster: undefined, appliedIndex: 0, appliedTerm: 0, stampMs },
        chunks: writeSnapshotFile(snapshot.chunks()),
        close: () => {
          snapshot.close();
          this.#isSnapshotInProgress = false;
        },
      };
    } catch (error) {
      this.#isSnapshotInProgress = false;
      throw error;
    }
  }

  /** Begins a restore. Other saves and restores are rejected until the caller closes it. */
  restoreSnapshot(): PendingRestore {
    const { cache, link, clock, logger, settings } = this.#context;
    const { maxBytes, maxValueBytes } = settings;
    this.#beginSnapshotOperation();
    const reader = SnapshotFileReader.forStore(maxBytes, (message) => logger.warn({}, message));
    return {
      write: (chunk) => reader.write(chunk),
      finish: async (replace): Promise<RestoreResult> => {
        const restoreContext = { link, clock, maxValueBytes, write: (command: Command) => cache.write(command) };
        const { replaced, ...result } = await new EngineRestore(restoreContext, reader.finish()).run(replace);
        logger.info({ ...result, replaced }, 'restored a snapshot into the engine');
        return result;
      },
      close: () => {
        this.#isSnapshotInProgress = false;
      },
    };
  }

  /** Marks this node as busy. Throws if another save or restore is running. */
  #beginSnapshotOperation(): void {
    if (this.#isSnapshotInProgress)
      throw new DcacheError('busy', 'this node is already saving or restoring a snapshot for another client');
    this.#isSnapshotInProgress = true;
  }
}
