import { ConfChangeType, encodeConfChange, Transition } from './core/conf-change.js';
import { EntryType, type NodeId, noBytes, noNode, type SnapshotMetadata } from './core/message.js';
import { RaftError, wordsOf } from './errors.js';
import { emptyConfState, type LogStorage, type SnapshotFile } from './log/storage.js';
import type { StateMachine, StateMachineSnapshot } from './state-machine.js';

/** Restores the state machine from the storage. Returns the metadata of the snapshot, or undefined if there is none. */
export async function restoreState(
  storage: LogStorage,
  stateMachine: StateMachine<unknown>,
): Promise<SnapshotMetadata | undefined> {
  const stored = await storage.openSnapshot();
  if (stored === undefined) return undefined;
  try {
    await stateMachine.restore(stored.chunks(), stored.metadata);
  } catch (cause) {
    if (cause instanceof RaftError) throw cause;
    throw new RaftError('state-machine', `restore of snapshot ${stored.metadata.index} threw: ${wordsOf(cause)}`, {
      cause,
    });
  }
  return stored.metadata;
}

/**
 * Creates a cluster with this node, if the log is empty. The first entry makes the node a voter and is already
 * committed. So every log of the cluster contains the founder and its `context`.
 */
export async function foundCluster(storage: LogStorage, id: NodeId, context: Uint8Array = noBytes): Promise<void> {
  if (hasBegun(storage)) return;
  const data = encodeConfChange({ changes: [{ type: ConfChangeType.addNode, nodeId: id }], context });
  const entry = { index: 1, term: 1, type: EntryType.confChangeV2, data };
  await storage.append([entry], { term: 1, vote: noNode, commit: 1 });
}

/**
 * Creates a cluster with this node and the present state of its state machine, if the log is empty. The log then begins with a snapshot
 * in place of the first entry. Returns its metadata.
 */
export async function foundWithState(
  storage: LogStorage,
  stateMachine: StateMachine<unknown>,
  id: NodeId,
  context: Uint8Array = noBytes,
): Promise<SnapshotMetadata | undefined> {
  if (hasBegun(storage)) return undefined;
  const metadata = { index: 1, term: 1, confState: { ...emptyConfState, voters: [id] } };
  const change = { transition: Transition.auto, changes: [{ type: ConfChangeType.addNode, nodeId: id }], context };
  stateMachine.applyMembership(change, metadata.confState, metadata.index);
  const file = await storage.writeSnapshot(metadata);
  if (file !== undefined) await writeState(file, stateMachine.snapshot());
  await storage.applySnapshot(metadata, { term: 1, vote: noNode, commit: 1 });
  return metadata;
}

function hasBegun(storage: LogStorage): boolean {
  return storage.lastIndex() > 0 || storage.initialState().hardState.term > 0;
}

async function writeState(file: SnapshotFile, snapshot: StateMachineSnapshot): Promise<void> {
  const maxBytes = 1_048_576;
  try {
    for (const chunk of snapshot.chunks())
      for (let at = 0; at < chunk.length; at += maxBytes) await file.write(chunk.subarray(at, at + maxBytes));
    await file.finish();
  } catch (error) {
    await file.abort();
    throw error;
  } finally {
    snapshot.close();
  }
}
