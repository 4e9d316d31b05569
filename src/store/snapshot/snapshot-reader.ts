import { type ByteReader, CollectionType, collectionTypeOf, equalBytes, noBytes, readItem } from '#base';
import { CollectionHeader, HEADER_BYTES } from '../collection/collection-header.ts';
import { hasFieldExpiry, hasTrees, type Part, partsOf, TAIL_BYTES } from '../collection/entry-parts.ts';
import { checkPacked } from '../collection/packed-items.ts';
import { append, noRoots } from '../collection/stored-collection.ts';
import { TreeItems } from '../collection/tree-items.ts';
import { StoreError } from '../errors.ts';
import { Keyspace } from '../keyspace/keyspace.ts';
import { deleteDuplicates } from '../keyspace/rewrite.ts';
import { stateHashOf } from '../keyspace/state-hash.ts';
import { type LocalSettings, MAX_KEY_BYTES, MAX_VALUE_BYTES } from '../options.ts';
import { Queue } from '../records/entries.ts';
import type { DamageListener, StoreRestorer } from '../types.ts';
import {
  corruptSnapshotError,
  EntryBit,
  FIELDS_VERSION,
  FrameKind,
  MAGIC,
  POLICIES,
  readPayload,
  SnapshotFrameReader,
} from './snapshot-format.ts';

/** A partially received value or item. */
interface PartialValue {
  readonly value: Uint8Array;
  received: number;
  /** Called once the whole value has arrived. */
  readonly onComplete: (value: Uint8Array) => void;
}

/**
 * A part of a collection that is being rebuilt as trees: either its items or its field expiry times. This is unrelated
 * to `part` frames, which carry the bytes of a large value or item.
 */
interface ExpectedPart {
  /** The expected `CollectionHeader`, from the entry's value. */
  readonly header: Uint8Array;
  /** The items that have arrived. */
  readonly items: TreeItems;
}

/** Builds a new keyspace from a snapshot. `finish()` installs it only if the entry count and state hash are correct. */
export class SnapshotReader implements StoreRestorer {
  readonly #localSettings: LocalSettings;
  readonly #install: (keyspace: Keyspace) => void;
  readonly #onDamage: DamageListener | undefined;
  readonly #frames: SnapshotFrameReader = new SnapshotFrameReader();
  #keyspace: Keyspace | undefined;
  /** How many of the entries that the header announced have not arrived yet. */
  #entriesLeft = 0;
  /** The snapshot's format version, from its header. */
  #version = 0;
  /** Whether a key has occurred more than once. */
  #hasDuplicates = false;
  #partial: PartialValue | undefined;
  /** Receives each large value in turn. The keyspace copies it, and a new buffer for each would cost collections. */
  #valueBuffer: Uint8Array = noBytes;
  /** The entry whose items are expected next. Its packed parts are undefined. */
  #collection: { readonly id: number; readonly parts: readonly (ExpectedPart | undefined)[] } | undefined;
  /**
   * The kind of frame that began the current section. It is `empty` before the header, `failed` after invalid data, and
   * `over` after `finish` or `abort`.
   */
  #stage: FrameKind | 'failed' | 'over' | 'empty' = 'empty';

  constructor(local: LocalSettings, install: (keyspace: Keyspace) => void, onDamage?: DamageListener) {
    this.#onDamage = onDamage;
    this.#localSettings = local;
    this.#install = install;
  }

  write(chunk: Uint8Array): void {
    this.#assertOpen();
    try {
      this.#frames.write(chunk, (kind, payload) => this.#onFrame(kind, payload));
    } catch (error) {
      this.abort();
      this.#stage = 'failed';
      throw error;
    }
  }

  finish(): void {
    this.#assertOpen();
    const keyspace = this.#keyspace;
    const isComplete = this.#stage === FrameKind.end && !this.#frames.hasPartialFrame;
    // Close this reader whether or not the snapshot is complete.
    this.abort();
    if (!isComplete || keyspace === undefined) throw corruptSnapshotError('it ends before its last frame');
    // Delete duplicates only now, because the snapshot's state hash includes them.
    if (this.#hasDuplicates) deleteDuplicates(keyspace, this.#onDamage);
    this.#install(keyspace);
  }

  abort(): void {
    this.#keyspace = undefined;
    this.#partial = undefined;
    this.#valueBuffer = noBytes;
    this.#collection = undefined;
    this.#stage = 'over';
  }

  #assertOpen(): void {
    if (this.#stage === 'failed') throw new StoreError('closed', 'this restore has failed; start a new one');
    if (this.#stage === 'over') throw new StoreError('closed', 'this restore has already finished; start a new one');
  }

  /** Checks that a frame arrives in the order described in `snapshot-format.ts`, then decodes it. */
  #onFrame(kind: number, payload: Uint8Array): void {
    if (this.#stage === 'empty') {
      if (kind !== FrameKind.header) throw corruptSnapshotError(`it begins with a frame of kind ${kind}`);
      readPayload(payload, 'once', (reader) => this.#readHeader(reader));
    } else if (kind === FrameKind.part) {
      this.#readPartFrame(payload);
      return;
    } else {
      if (this.#partial !== undefined)
        throw corruptSnapshotError(`a value is truncated before a frame of kind ${kind}`);
      if (this.#collection && (kind === FrameKind.items || kind === FrameKind.largeItem)) {
        // The items belong to the first part that is still incomplete.
        const part = this.#collection.parts.find(
          (expected) => expected && expected.items.size < CollectionHeader.read(expected.header, 0).count,
        );
        if (!part) throw corruptSnapshotError('the items of a collection do not match its header');
        this.#readItems(part.items, payload, kind === FrameKind.largeItem);
        return;
      }
      this.#endCollection();
      // The sections appear in ascending order of their frame kinds.
      if (kind === FrameKind.header || kind < Number(this.#stage) || this.#stage === FrameKind.end)
        throw corruptSnapshotError(`a frame of kind ${kind} comes after one of kind ${this.#stage}`);
      if (kind === FrameKind.entries) readPayload(payload, 'repeated', (reader) => this.#readEntry(reader));
      else if (kind === FrameKind.ghosts)
        readPayload(payload, 'repeated', (reader) => this.#keyspace!.ghosts.append(reader.u32(), reader.u32()));
      else if (kind === FrameKind.end) readPayload(payload, 'once', (reader) => this.#readEnd(reader));
      else
        throw new StoreError(
          'unsupported-snapshot',
          `the snapshot has a frame of kind ${kind}; this version supports 1 to 7`,
        );
    }
    this.#stage = kind as FrameKind;
  }

  /** Validates the header, and creates an empty keyspace with the snapshot's settings. */
  #readHeader(reader: ByteReader): void {
    const magic = reader.u32();
    if (magic !== MAGIC)
      throw corruptSnapshotError(`expected magic number 0x${MAGIC.toString(16)}, got 0x${magic.toString(16)}`);
    const version = reader.u8();
    if (version < 1 || version > FIELDS_VERSION)
      throw new StoreError(
        'unsupported-snapshot',
        `the snapshot has format ${version}; this version reads formats 1 to ${FIELDS_VERSION}`,
      );
    this.#version = version;
    const policy = reader.u8();
    const eviction = POLICIES[policy];
    if (eviction === undefined)
      throw new StoreError(
        'unsupported-snapshot',
        `the snapshot has eviction policy ${policy}; this version supports 0 to ${POLICIES.length - 1}`,
      );
    const settings = {
      eviction,
      maxBytes: reader.varint(),
      maxKeyBytes: reader.varint(),
      maxValueBytes: reader.varint(),
    };
    if (settings.maxKeyBytes > MAX_KEY_BYTES || settings.maxValueBytes > MAX_VALUE_BYTES)
      throw corruptSnapshotError(
        `its size limits are too high: ${settings.maxKeyBytes} bytes per key and ${settings.maxValueBytes} bytes per value`,
      );
    const nowMs = reader.varint();
    this.#entriesLeft = reader.varint();
    const oldestGhostSlot = reader.varint();
    this.#keyspace = new Keyspace(settings, this.#localSettings, oldestGhostSlot);
    this.#keyspace.nowMs = nowMs;
  }

  #readEntry(reader: ByteReader): void {
    if (this.#partial !== undefined) throw corruptSnapshotError('the previous entry is missing its value');
    if (this.#collection !== undefined) throw corruptSnapshotError('the previous entry is missing its items');
    const bits = reader.u8();
    if ((bits & EntryBit.unknown) !== 0) throw corruptSnapshotError(`an entry has unknown bits 0x${bits.toString(16)}`);
    const revision = reader.varint();
    const expiresAtMs = (bits & EntryBit.expires) === 0 ? 0 : reader.varint();
    const flags = (bits & EntryBit.flags) === 0 ? 0 : reader.varint();
    const key = reader.bytes();
    const valueBytes = reader.varint();
    const { maxKeyBytes, maxValueBytes } = this.#keyspace!.settings;
    // Report an oversized key but keep its entry, because snapshots of earlier versions can contain one (see `Damage`).
    if (key.length > maxKeyBytes) this.#onDamage?.({ kind: 'long-key', key, revision });
    if (valueBytes > maxValueBytes || flags > 0xffff_ffff)
      throw corruptSnapshotError(`invalid entry: key length ${key.length}, value length ${valueBytes}, flags ${flags}`);
    if ((bits & EntryBit.parts) === 0) {
      this.#addEntry(bits, key, reader.raw(valueBytes), revision, expiresAtMs, flags);
      return;
    }
    // The key points into the frame buffer, which the next frame overwrites.
    const keyCopy = key.slice();
    const onComplete = (value: Uint8Array): void => this.#addEntry(bits, keyCopy, value, revision, expiresAtMs, flags);
    if (this.#valueBuffer.length < valueBytes) this.#valueBuffer = new Uint8Array(valueBytes);
    this.#partial = { value: this.#valueBuffer.subarray(0, valueBytes), received: 0, onComplete };
  }

  /** Appends the payload of a `part` frame to the large value or item that is being received. */
  #readPartFrame(payload: Uint8Array): void {
    const partial = this.#partial;
    if (partial === undefined || partial.received + payload.length > partial.value.length)
      throw corruptSnapshotError('unexpected part of a value');
    partial.value.set(payload, partial.received);
    partial.received += payload.length;
    if (partial.received < partial.value.length) return;
    this.#partial = undefined;
    partial.onComplete(partial.value);
  }

  /** Reads a frame of items. The frame of a large item holds only its length, and its bytes follow in `part` frames. */
  #readItems(items: TreeItems, payload: Uint8Array, isLarge: boolean): void {
    if (!isLarge) return readPayload(payload, 'repeated', (reader) => append(items, readItem(reader, items.type)));
    readPayload(payload, 'once', (reader) => {
      const onComplete = (value: Uint8Array): void =>
        readPayload(value, 'once', (whole) => append(items, readItem(whole, items.type)));
      const length = reader.varint();
      if (length > MAX_VALUE_BYTES) throw corruptSnapshotError(`invalid item length ${length}`);
      this.#partial = { value: new Uint8Array(length), received: 0, onComplete };
    });
  }

  /**
   * Attaches the received trees to the last entry. Verifies their items against the entry's headers first, because the
   * state hash covers only the headers.
   */
  #endCollection(): void {
    if (this.#collection === undefined) return;
    const { id, parts } = this.#collection;
    this.#collection = undefined;
    if (parts.some((part) => part && !equalBytes(part.items.header.encode(), part.header)))
      throw corruptSnapshotError('the items of a collection do not match its header');
    this.#keyspace!.collections.setRoots(id, parts[0]?.items.roots ?? noRoots, parts[1]?.items.roots);
  }

  /** Inserts an entry. If it has trees, sets `#collection` to receive their items from the following frames. */
  #addEntry(
    bits: number,
    key: Uint8Array,
    value: Uint8Array,
    revision: number,
    expiresAtMs: number,
    flags: number,
  ): void {
    const keyspace = this.#keyspace!;
    const hash = this.#localSettings.hash(key, 0, key.length);
    const touches = bits & EntryBit.touches;
    if (this.#entriesLeft-- === 0) throw corruptSnapshotError('it has more entries than its header says');
    this.#hasDuplicates ||= keyspace.has(key, hash);
    const queue = (bits & EntryBit.small) === 0 ? Queue.main : Queue.small;
    this.#checkCollection(value, flags);
    const id = keyspace.insert(hash, key, value, revision, expiresAtMs, flags, queue);
    if (touches !== 0) keyspace.entries.setTouches(id, touches);
    if ((bits & EntryBit.hand) !== 0) keyspace.eviction.hand = id;
    if (!hasTrees(flags)) return;
    const toExpectedPart = ({ type, at, end }: Part): ExpectedPart => ({
      header: value.slice(at, end),
      items: new TreeItems(keyspace.collections.tree, type, new CollectionHeader()),
    });
    const parts = partsOf(flags, value, 0, value.length).map((part) =>
      part?.isInTrees ? toExpectedPart(part) : undefined,
    );
    this.#collection = { id, parts };
  }

  /** Throws if the flags describe a collection and the value is not a valid encoding of it. */
  #checkCollection(value: Uint8Array, flags: number): void {
    const type = collectionTypeOf(flags);
    if (type === undefined) return;
    if (type > CollectionType.stream)
      throw new StoreError(
        'unsupported-snapshot',
        `the snapshot has a collection of type ${type}; this version supports 1 to 5`,
      );
    const isTrailerMissing = hasFieldExpiry(flags) && value.length < TAIL_BYTES;
    const parts = isTrailerMissing ? undefined : partsOf(flags, value, 0, value.length);
    // The first part ends at a negative offset if the trailer claims more bytes than the value has.
    if (!parts || parts[0].end < 0)
      throw corruptSnapshotError(`the field expiry times of a hash do not fit into its ${value.length} bytes`);
    for (const part of parts) {
      const bytes = value.subarray(part!.at, part!.end);
      if (!part!.isInTrees) readPayload(bytes, 'once', (reader) => checkPacked(part!.type, reader));
      else if (bytes.length !== HEADER_BYTES)
        throw corruptSnapshotError(`invalid collection header length ${bytes.length}`);
    }
  }

  /** Reads the last frame, and verifies the restored state against it and the header. */
  #readEnd(reader: ByteReader): void {
    const expected = reader.text();
    if (this.#entriesLeft !== 0) throw corruptSnapshotError(`${this.#entriesLeft} entries are missing`);
    const hasExpiringFields = this.#keyspace!.fieldExpiry.size > 0;
    if ((this.#version === FIELDS_VERSION) !== hasExpiringFields)
      throw corruptSnapshotError(`its use of hash field expiry does not match format ${this.#version}`);
    const actual = stateHashOf(this.#keyspace!);
    if (actual !== expected) throw corruptSnapshotError(`state hash mismatch: expected ${expected}, got ${actual}`);
  }
}
