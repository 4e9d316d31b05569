import { ConfChangeType, encodeConfChange, Transition } from './core/conf-change.ts';
import { EntryType, type NodeId, noBytes, noNode, type SnapshotMetadata } from './core/message.ts';
import { messageOf, RaftError } from './errors.ts';
import { emptyConfState, type LogStorage, type SnapshotFile } from './log/storage.ts';
import type { StateMachine, StateMachineSnapshot } from './state-machine.ts';

/** Restores the state machine from the storage. Returns the metadata of the snapshot, or undefined if there is none. */
export async function restoreState(
  storage: LogStorage,
  stateMachine: StateMachine<unknown>,
): Promise<SnapshotMetadata | undefined> {
  const snapshot = await storage.openSnapshot();
  if (snapshot === undefined) return undefined;
  try {
    await stateMachine.restore(snapshot.chunks(), snapshot.metadata);
  } catch (cause) {
    if (cause instanceof RaftError) throw cause;
    throw new RaftError('state-machine', `failed to restore snapshot ${snapshot.metadata.index}: ${messageOf(cause)}`, {
      cause,
    });
  }
  return snapshot.metadata;
}

/**
 * Bootstraps a single-node cluster if the log is empty. The first entry makes this node a voter and is already
 * committed, so every log in the cluster records this node and its `context`.
 */
export async function bootstrapCluster(storage: LogStorage, id: NodeId, context: Uint8Array = noBytes): Promise<void> {
  if (isInitialized(storage)) return;
  const data = encodeConfChange({ changes: [{ type: ConfChangeType.addNode, nodeId: id }], context });
  const entry = { index: 1, term: 1, type: EntryType.confChangeV2, data };
  await storage.append([entry], { term: 1, vote: noNode, commit: 1 });
}

/**
 * Bootstraps a single-node cluster from the state machine's current contents if the log is empty. The log starts with a
 * snapshot instead of a first entry. Returns the snapshot's metadata, or undefined if the storage was already in use.
 */
export async function bootstrapWithState(
  storage: LogStorage,
  stateMachine: StateMachine<unknown>,
  id: NodeId,
  context: Uint8Array = noBytes,
): Promise<SnapshotMetadata | undefined> {
  if (isInitialized(storage)) return undefined;
  const metadata = { index: 1, term: 1, confState: { ...emptyConfState, voters: [id] } };
  const change = { transition: Transition.auto, changes: [{ type: ConfChangeType.addNode, nodeId: id }], context };
  stateMachine.applyMembership(change, metadata.confState, metadata.index);
  const file = await storage.writeSnapshot(metadata);
  if (file !== undefined) await writeState(file, stateMachine.snapshot());
  await storage.applySnapshot(metadata, { term: 1, vote: noNode, commit: 1 });
  return metadata;
}

function isInitialized(storage: LogStorage): boolean {
  return storage.lastIndex() > 0 || storage.initialState().hardState.term > 0;
}

async function writeState(file: SnapshotFile, snapshot: StateMachineSnapshot): Promise<void> {
  try {
    for (const chunk of snapshot.chunks()) await file.write(chunk);
    await file.finish();
  } catch (error) {
    await file.abort();
    throw error;
  } finally {
    snapshot.close();
  }
}
