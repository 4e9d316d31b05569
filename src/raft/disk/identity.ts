import { crc32 } from 'node:zlib';
import { fromUtf8, type Random, utf8 } from '#base';
import type { NodeId } from '../core/message.ts';
import { RaftError, unknownFormatError } from '../errors.ts';
import { readSmallFile, replaceFile } from './durable-file.ts';
import type { FileSystem } from './file-system.ts';
import { isSnapshotName } from './snapshot-directory.ts';

/** The owner of a log directory. */
export interface Identity {
  readonly nodeId: NodeId;
  /** Undefined until the node joins a cluster. */
  readonly clusterId: string | undefined;
}

const fileName = 'identity.json';
const format = 1;

/**
 * Returns the directory's identity. If it has none, stores `expected`, with a random node ID by default. If it has no
 * cluster ID yet, stores the expected one. Rejects with `foreign` if the directory has another identity, or if it
 * contains a log without an identity.
 */
export async function claimDirectory(
  fileSystem: FileSystem,
  directory: string,
  expected: { readonly nodeId: NodeId | undefined; readonly clusterId: string | undefined },
  random: Random,
): Promise<Identity> {
  const actual = await readIdentity(fileSystem, directory);
  if (actual === undefined) {
    const names = await fileSystem.list(directory);
    if (names.some((file) => file.endsWith('.wal') || isSnapshotName(file)))
      throw new RaftError(
        'foreign',
        `${directory} contains a log, but ${fileName} is missing; restore that file, or use another directory`,
      );
    const identity = { nodeId: expected.nodeId ?? 1 + random.below(2 ** 52 - 1), clusterId: expected.clusterId };
    await writeIdentity(fileSystem, directory, identity);
    return identity;
  }
  if (expected.nodeId !== undefined && expected.nodeId !== actual.nodeId)
    throw new RaftError('foreign', `${directory} belongs to node ${actual.nodeId}, not ${expected.nodeId}`);
  if (expected.clusterId === undefined || actual.clusterId === expected.clusterId) return actual;
  if (actual.clusterId !== undefined) throw foreignClusterError(directory, actual.clusterId, expected.clusterId);
  const identity = { nodeId: actual.nodeId, clusterId: expected.clusterId };
  await writeIdentity(fileSystem, directory, identity);
  return identity;
}

/** Creates the error for a directory that belongs to another cluster. */
export function foreignClusterError(directory: string, actual: string, expected: string): RaftError {
  return new RaftError('foreign', `${directory} belongs to cluster ${actual}, not ${expected}`);
}

/** Reads the identity file, or returns undefined if there is none. May reject with `corrupt` or `foreign`. */
async function readIdentity(fileSystem: FileSystem, directory: string): Promise<Identity | undefined> {
  const bytes = await readSmallFile(fileSystem, directory, fileName);
  return bytes === undefined ? undefined : parse(fromUtf8(bytes), `${directory}/${fileName}`);
}

/** Stores the identity durably. Replaces the old one atomically. */
export function writeIdentity(fileSystem: FileSystem, directory: string, identity: Identity): Promise<void> {
  const text = JSON.stringify({ format, ...identity, checksum: checksum(identity) }, undefined, 2);
  return replaceFile(fileSystem, directory, fileName, utf8(`${text}\n`));
}

function parse(text: string, path: string): Identity {
  let value: { format?: unknown; nodeId?: unknown; clusterId?: unknown; checksum?: unknown } | null;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new RaftError('corrupt', `${path} is not JSON`, { cause });
  }
  if (value === null) throw new RaftError('corrupt', `${path} is not a JSON object`);
  if (value.format !== format) throw unknownFormatError(path, value.format, format);
  const { nodeId, clusterId } = value;
  const isValidNodeId = typeof nodeId === 'number' && Number.isSafeInteger(nodeId) && nodeId >= 1 && nodeId < 2 ** 52;
  if (!isValidNodeId || (clusterId !== undefined && typeof clusterId !== 'string'))
    throw new RaftError('corrupt', `${path} contains an invalid node ID or cluster ID`);
  const identity = { nodeId, clusterId };
  if (value.checksum !== checksum(identity)) throw new RaftError('corrupt', `${path}: checksum mismatch`);
  return identity;
}

/** Protects the identity file, where a single corrupted digit would change the node's identity. */
function checksum({ nodeId, clusterId }: Identity): number {
  return crc32(`${nodeId} ${clusterId ?? ''}`);
}
