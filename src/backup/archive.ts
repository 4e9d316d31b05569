import { randomBytes } from 'node:crypto';
import { equalBytes, fromUtf8, hostLimits, utf8 } from '#base';
import { withEncryption } from './encrypted-storage.ts';
import { BackupError, isDamage, NewerFormatError } from './errors.ts';
import { type BackupKey, BackupKeys } from './keys.ts';
import {
  type DecodedObject,
  decodeObject,
  encodeObject,
  hashOf,
  nextTurn,
  type RecordHeader,
  type Snapshot,
} from './record.ts';
import { type ObjectStorage, sizeOf } from './storage.ts';
import { testObjectName } from './test-objects.ts';

/*
 * The objects of a backup (docs/design/backup.md). Numbers are zero-padded, so that listings are in numeric order.
 *
 *   log/SEQUENCE                a record, created once with a conditional write
 *   snapshots/SEQUENCE-TIME-ID  a checkpoint: declares that snapshot ID holds the state after this record
 *   parts/ID-NUMBER             a part of a snapshot
 *   handover                    the cluster that last asked to become the writer
 *   standby, heartbeat          liveness signals of a standby and of the writer (docs/design/failover.md)
 *   tmp/probe-ID                exists only during a test of the object store
 */
export const padNumber = (value: number): string => String(value).padStart(16, '0');
export const recordName = (sequence: number): string => `log/${padNumber(sequence)}`;
export const partName = (id: string, part: number): string => `parts/${id}-${String(part).padStart(6, '0')}`;
const handoverName = 'handover';

/**
 * An object whose changing content shows that its sender is alive. It has no timestamp; readers use their own clocks.
 */
export type Signal = 'standby' | 'heartbeat';

/**
 * Approximate size of a part. Parts are separate objects, so the limits and leftovers of multipart uploads do not
 * apply.
 */
const partBytes = (): number => hostLimits().buffers.backupPartBytes;
/** Yield to the event loop after reading this many bytes of a snapshot. */
const sliceBytes = 131_072;
/**
 * The fixed cost that each record adds toward the next snapshot, in addition to its size. With a record every 5 s,
 * snapshots then add at most 4 GiB of uploads a month. A higher weight speeds up restores, and increases that traffic
 * proportionally.
 */
const recordWeightBytes = 16_384;
/** Maximum number of previous writers that a record lists. */
const maxPredecessors = 16;

/** The header and hash of the last record. */
export interface Head extends RecordHeader {
  readonly hash: string;
}

/** The fields that a writer supplies for its next record. */
export interface RecordDraft
  extends Pick<RecordHeader, 'cluster' | 'term' | 'leader' | 'takeoverMs' | 'timeMs' | 'position' | 'snapshot'> {
  readonly addresses?: RecordHeader['addresses'];
  readonly hosts?: RecordHeader['hosts'];
  readonly entries?: readonly Uint8Array[];
  readonly isReleased?: boolean;
  /** A snapshot of the state after this record will follow. */
  readonly isCheckpoint?: boolean;
  /** Allows the record's time to be earlier than the previous record's. Requires `snapshot`. */
  readonly setsTimeBack?: boolean;
  /**
   * Switches to the first configured key. By default, the record keeps the previous key, which all instances can read.
   */
  readonly changesKey?: boolean;
}

/** An object in `snapshots`, as parsed from its name. */
export interface Checkpoint {
  readonly name: string;
  readonly sequence: number;
  readonly timeMs: number;
  /** The snapshot's ID. */
  readonly id: string;
}

/**
 * Reads and writes the objects of one backup, and encrypts those that hold data. The writer is the one cluster that may
 * append records. All methods reject with a `BackupError`.
 */
export class Archive {
  readonly storage: ObjectStorage;
  /** The object store without the encryption layer. */
  readonly #rawStorage: ObjectStorage;
  readonly keys: BackupKeys;
  /** The sequence of the latest snapshot that `needsRekeying` has seen. */
  #knownSnapshotSequence = 0;
  /** Whether `probe` has confirmed that the object store supports conditional writes. */
  #hasPassedProbe = false;

  constructor(storage: ObjectStorage, keys: BackupKeys = new BackupKeys()) {
    this.storage = withEncryption(storage, keys, keys.encryptionKey);
    this.#rawStorage = storage;
    this.keys = keys;
  }

  get url(): string {
    return this.storage.url;
  }

  /** Lists the snapshots, oldest first. */
  async checkpoints(): Promise<Checkpoint[]> {
    const checkpoints: Checkpoint[] = [];
    for await (const file of this.storage.list('snapshots')) {
      const match = /^(\d{16})-(\d{16})-(\d{16}-\w+)$/.exec(file);
      if (match)
        checkpoints.push({
          name: `snapshots/${file}`,
          sequence: Number(match[1]),
          timeMs: Number(match[2]),
          id: match[3]!,
        });
    }
    return checkpoints;
  }

  /** Returns the sequence number of the last record that exists or has existed, or 0 if the backup is empty. */
  async lastSequence(): Promise<number> {
    let last = (await this.checkpoints()).at(-1)?.sequence ?? 0;
    for await (const file of this.storage.list('log', last > 0 ? padNumber(last) : ''))
      if (/^\d{16}$/.test(file)) last = Number(file);
    return last;
  }

  /** Returns the last record, or undefined if the backup is empty. */
  async head(): Promise<Head | undefined> {
    const sequence = await this.lastSequence();
    if (sequence === 0) return undefined;
    return this.record(sequence).then(headOf, async (error) => {
      // If the record is damaged, fall back to the copy of its header in its snapshot.
      const checkpoint = isDamage(error) ? (await this.checkpoints()).at(-1) : undefined;
      if (checkpoint?.sequence !== sequence) throw error;
      return (await this.read<Head>(checkpoint.name)).header;
    });
  }

  async record(sequence: number): Promise<DecodedObject<RecordHeader>> {
    const name = recordName(sequence);
    const record = await this.read<RecordHeader>(name);
    if (record.header.sequence === sequence) return record;
    throw new BackupError('damaged', `${this.url}/${name} contains data that belongs to a different object`);
  }

  /** Whether the record with this sequence number exists. */
  async has(sequence: number): Promise<boolean> {
    return (await this.#rawStorage.get(recordName(sequence))) !== undefined;
  }

  /**
   * Whether restoring `head` still needs a previous key, because no snapshot has followed the last key change. A new
   * snapshot would fix that. Lists the snapshots unless the cached result already settles it. Never rejects.
   */
  async needsRekeying({ keyChange = 0 }: Head): Promise<boolean> {
    if (keyChange <= this.#knownSnapshotSequence) return false;
    // A failed listing must not delay the upload of writes. The next call tries again.
    const checkpoints = await this.checkpoints().catch(() => undefined);
    this.#knownSnapshotSequence = checkpoints?.at(-1)?.sequence ?? 0;
    return checkpoints !== undefined && keyChange > this.#knownSnapshotSequence;
  }

  /** Reads, verifies and decodes an object. A missing object counts as damage. */
  async read<Header>(name: string): Promise<DecodedObject<Header>> {
    return decodeObject(await this.#readRequired(name), `${this.url}/${name}`);
  }

  /** Reads one part of a snapshot, and verifies its checksum. */
  async part({ id, parts }: Snapshot, part: number): Promise<Uint8Array> {
    const name = partName(id, part);
    const bytes = await this.#readRequired(name);
    if ((await hashOf([bytes])).digest('hex') === parts[part]) return bytes;
    throw new BackupError('damaged', `${this.url}/${name} is truncated or corrupt: checksum mismatch`);
  }

  /** Adds the record that follows `head`. Returns undefined if another writer created it first. */
  async append(head: Head | undefined, draft: RecordDraft): Promise<Head | undefined> {
    await this.probe();
    const key = this.#keyOf(draft.changesKey ? undefined : head);
    const header = nextHeader(head, draft, key);
    const content = await encodeObject(header, draft.entries);
    const name = recordName(header.sequence);
    const newHead = { ...header, hash: content.hash };
    if (await this.#storageWithKey(key).create(name, content)) return newHead;
    // The existing record may be ours, if the response to an earlier attempt was lost.
    const existing = await this.storage.get(name).catch((error) => {
      if (!isDamage(error) && !(error instanceof NewerFormatError)) throw error;
      return undefined;
    });
    const checksum = content.chunks.at(-1)!;
    return existing && equalBytes(existing.subarray(-checksum.length), checksum) ? newHead : undefined;
  }

  /**
   * Uploads a snapshot in parts, encrypted with the key of `head`, and holds at most two parts in memory. Readers
   * ignore the parts until a record or `publishCheckpoint` references them.
   */
  async upload(chunks: Iterable<Uint8Array>, timeMs: number, head?: Head): Promise<Snapshot> {
    const id = `${padNumber(timeMs)}-${randomBytes(6).toString('hex')}`;
    const parts: string[] = [];
    let bytes = 0;
    let pendingUpload: Promise<void> | undefined;
    try {
      for await (const part of groupIntoParts(chunks)) {
        const sha256 = (await hashOf(part)).digest('hex');
        await pendingUpload;
        pendingUpload = this.#storageWithKey(this.#keyOf(head)).put(partName(id, parts.length), {
          chunks: part,
          sha256,
        });
        // The next `await` reports the error.
        pendingUpload.catch(() => {});
        parts.push(sha256);
        bytes += sizeOf(part);
      }
      await pendingUpload;
    } catch (error) {
      // Delete the uploaded parts. On a full volume, they would use up the space that pruning frees.
      const deletePart = (part: number): Promise<void> => this.storage.delete(partName(id, part));
      // The last upload may still be running, or may have stored its part despite an error. Delete that part in the
      // background, so that an unresponsive object store does not delay the error.
      void pendingUpload?.finally(() => deletePart(parts.length - 1)).catch(() => {});
      await Promise.allSettled(parts.slice(0, -1).map((_, part) => deletePart(part)));
      throw error;
    }
    return { id, bytes, parts };
  }

  /**
   * Publishes the snapshot as the state after `head`. No later writer can invalidate that, so the write is
   * unconditional.
   */
  async publishCheckpoint(head: Head, snapshot: Snapshot): Promise<void> {
    const name = `snapshots/${padNumber(head.sequence)}-${padNumber(head.timeMs)}-${snapshot.id}`;
    await this.#storageWithKey(this.#keyOf(head)).put(name, await encodeObject({ ...head, snapshot }));
  }

  /** Returns the cluster that most recently asked to become the writer. */
  async handoverRequester(): Promise<string | undefined> {
    try {
      return (await this.read<{ readonly cluster: string }>(handoverName)).header.cluster;
    } catch (error) {
      // Treat a missing or damaged request as none. A cluster that is still waiting will ask again.
      if (isDamage(error)) return undefined;
      // The request is valid but unreadable. This text stands in for the cluster's name in messages.
      if (error instanceof NewerFormatError) return 'of a newer version';
      throw error;
    }
  }

  /** Asks the current writer to hand the backup over to `cluster`. */
  async requestHandover(cluster: string): Promise<void> {
    await this.storage.put(handoverName, await encodeObject({ cluster }));
  }

  /** Deletes the handover request. */
  withdrawRequest(): Promise<void> {
    return this.storage.delete(handoverName);
  }

  /** The current content of a signal. Undefined if it does not exist. */
  async readSignal(name: Signal): Promise<string | undefined> {
    const bytes = await this.storage.get(name);
    return bytes && fromUtf8(bytes);
  }

  /**
   * Rewrites a signal with new content: `<random>[_<key label>...][ <address>]`. `address` is the sender's gossip
   * address, which `senderOf` returns.
   */
  renewSignal(name: Signal, address?: string): Promise<void> {
    const mark = [randomBytes(8).toString('hex'), ...(this.keys.labels ?? [])].join('_');
    return this.storage.put(name, { chunks: [utf8(address === undefined ? mark : `${mark} ${address}`)] });
  }

  /** Returns the sender's `BackupKeys.labels`, which may be empty, or undefined if the signal does not exist. */
  async keyLabelsOf(name: Signal): Promise<string[] | undefined> {
    return (await this.readSignal(name))?.split(' ')[0]?.split('_').slice(1);
  }

  /** Returns the gossip address of the signal's sender, or undefined if the signal is missing or has no address. */
  async senderOf(name: Signal): Promise<string | undefined> {
    return senderIn((await this.readSignal(name)) ?? '');
  }

  /** Rejects unless this process can write to the object store now. The test object exists while `use` runs. */
  async testWrite(use?: (name: string) => Promise<void>): Promise<void> {
    const name = testObjectName();
    await this.storage.put(name, { chunks: [utf8('test')] });
    try {
      await use?.(name);
    } finally {
      await this.storage.delete(name);
    }
  }

  /** Rejects if the object store ignores conditional writes. After one success, it does not test again. */
  async probe(): Promise<void> {
    if (this.#hasPassedProbe) return;
    const name = testObjectName();
    // Some policies make a missing object look forbidden. Detect that now, rather than on a restart after a crash.
    await this.storage.get(name);
    await this.storage.create(name, { chunks: [utf8('first')] });
    const isReplaced = await this.storage.create(name, { chunks: [utf8('second')] });
    await this.storage.delete(name);
    if (isReplaced)
      throw new BackupError(
        'unsupported',
        `${this.url}: the object store ignores If-None-Match, so two clusters could overwrite each other's data; use a store that supports conditional writes (Google Cloud Storage, Backblaze B2 and Garage do not; see docs/backup.md#compatible-object-stores)`,
      );
    this.#hasPassedProbe = true;
  }

  /** Returns the key that `head` uses, or the first configured key if there is no record. */
  #keyOf(head: Head | undefined): BackupKey | undefined {
    return head ? this.keys.find(head.keyId) : this.keys.encryptionKey;
  }

  #storageWithKey(key: BackupKey | undefined): ObjectStorage {
    return withEncryption(this.#rawStorage, this.keys, key);
  }

  async #readRequired(name: string): Promise<Uint8Array> {
    const bytes = await this.storage.get(name);
    if (!bytes) throw new BackupError('damaged', `${this.url}/${name} is missing`);
    return bytes;
  }
}

/** Builds the header of the record that follows `head` and is encrypted with `key`. */
function nextHeader(head: Head | undefined, draft: RecordDraft, key: BackupKey | undefined): RecordHeader {
  const { cluster, position, snapshot, entries = [], isReleased = false } = draft;
  const isSameWriter = head?.cluster === cluster;
  const earlierWriters = head?.predecessors ?? [];
  const revisions = head?.revisions ?? [];
  // A draft with a lower Raft term comes from a follower, which adds records on behalf of the last leader.
  const { term, leader, takeoverMs, addresses, hosts } = isSameWriter && head.term > draft.term ? head : draft;
  return {
    sequence: (head?.sequence ?? 0) + 1,
    previous: head?.hash ?? '',
    // `rewind` replaces a damaged last record with a stand-in whose hash is empty. That hash must not become the
    // origin.
    origin: (head && originOf(head)) || undefined,
    cluster,
    predecessors: isSameWriter || !head ? earlierWriters : [head.cluster, ...earlierWriters].slice(0, maxPredecessors),
    revisions: isSameWriter || !head ? revisions : [head.position.revision, ...revisions].slice(0, maxPredecessors),
    term,
    leader,
    takeoverMs,
    addresses,
    hosts,
    timeMs: draft.setsTimeBack ? draft.timeMs : Math.max(draft.timeMs, head?.timeMs ?? 0),
    position,
    weight: snapshot || draft.isCheckpoint ? 0 : (head?.weight ?? 0) + sizeOf(entries) + recordWeightBytes,
    isReleased,
    snapshot,
    keyId: key?.id,
    keyChange: head && head.keyId !== key?.id ? head.sequence + 1 : head?.keyChange,
  };
}

/** Extracts the sender's gossip address from a signal's content. */
export function senderIn(signal: string): string | undefined {
  return /^\w+ (\S{1,64})$/.exec(signal)?.[1];
}

/** Identifies a chain of records across all its writers, even after its first records have been pruned. */
export function originOf({ origin, hash }: Head): string {
  return origin ?? hash;
}

export function headOf({ header, hash }: DecodedObject<RecordHeader>): Head {
  return { ...header, hash };
}

/** Groups a snapshot's chunks into parts. Small chunks are joined into slices, with one slice per event loop turn. */
async function* groupIntoParts(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array[]> {
  let part: Uint8Array[] = [];
  let slice: Uint8Array[] = [];
  let bytes = 0;
  for (const chunk of chunks) {
    slice.push(chunk);
    bytes += chunk.length;
    if (bytes < sliceBytes) continue;
    part.push(Buffer.concat(slice));
    slice = [];
    bytes = 0;
    await nextTurn();
    if (sizeOf(part) < partBytes()) continue;
    yield part;
    part = [];
  }
  if (part.length + slice.length > 0) yield [...part, ...slice];
}
