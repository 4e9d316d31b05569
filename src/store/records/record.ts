import { putBytes } from '#base';

// The low bits of a record's first varint.
const HAS_FLAGS = 1;
const DEAD = 2;

/**
 * The bytes of an entry in a segment. Once written, a record is only read, moved as a whole, or overwritten
 * in place (see `Arena`).
 *
 * ```
 * varint  key length * 4 + (2 when dead) + (1 if flags follow)
 * varint  value length
 * u32     flags, big-endian; only when they are not 0
 * bytes   key
 * bytes   value
 * ```
 *
 * The dead bit is set when the record is freed, for the compactor. Snapshots ignore it. Data that can change
 * without the value (revision, queue, expiry) is in the row of the entry.
 */
export class RecordView {
  keyAt: number = 0;
  keyBytes: number = 0;
  flags: number = 0;
  isDead: boolean = false;
  valueAt: number = 0;
  valueBytes: number = 0;
  /** The position after the record. */
  end: number = 0;

  /** Decodes the record at `at` into this object's fields. Allocates nothing. */
  read(bytes: Uint8Array, at: number): void {
    let byte = bytes[at++]!;
    let head = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = bytes[at++]!;
      head |= (byte & 0x7f) << shift;
    }
    byte = bytes[at++]!;
    let valueBytes = byte & 0x7f;
    for (let scale = 0x80; byte >= 0x80; scale *= 0x80) {
      byte = bytes[at++]!;
      valueBytes += (byte & 0x7f) * scale;
    }
    this.isDead = (head & DEAD) !== 0;
    this.flags = 0;
    if ((head & HAS_FLAGS) !== 0) {
      this.flags = ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
      at += 4;
    }
    this.keyAt = at;
    this.keyBytes = head >>> 2;
    this.valueAt = at + this.keyBytes;
    this.valueBytes = valueBytes;
    this.end = this.valueAt + valueBytes;
  }
}

/** The size of a record. */
export function recordBytes(keyBytes: number, valueBytes: number, flags: number): number {
  return varintBytes(keyBytes * 4) + varintBytes(valueBytes) + (flags === 0 ? 0 : 4) + keyBytes + valueBytes;
}

/** Writes a record's header and key at `at`, and returns the offset at which its value starts. */
export function writeHead(bytes: Uint8Array, at: number, key: Uint8Array, valueBytes: number, flags: number): number {
  at = writeVarint(bytes, at, key.length * 4 + (flags === 0 ? 0 : HAS_FLAGS));
  at = writeVarint(bytes, at, valueBytes);
  if (flags !== 0) {
    bytes[at++] = flags >>> 24;
    bytes[at++] = flags >>> 16;
    bytes[at++] = flags >>> 8;
    bytes[at++] = flags;
  }
  putBytes(bytes, at, key);
  return at + key.length;
}

/** Writes a record at `at`, with the size that `recordBytes` returns. */
export function writeRecord(bytes: Uint8Array, at: number, key: Uint8Array, value: Uint8Array, flags: number): void {
  putBytes(bytes, writeHead(bytes, at, key, value.length, flags), value);
}

/** A patch offset that means "replace the whole value". */
export const WHOLE_VALUE = -1;

/** Returns a value's length after `bytes` is written into it at offset `at`. */
export function patchedLength(valueBytes: number, bytes: Uint8Array, at: number): number {
  return at === WHOLE_VALUE ? bytes.length : Math.max(valueBytes, at + bytes.length);
}

/** Sets the dead bit of the record at `at`. */
export function markDead(bytes: Uint8Array, at: number): void {
  bytes[at]! |= DEAD;
}

/** Whether the bytes at `at` equal `key`. Compares backwards, because keys usually differ at the end. */
export function equalAt(bytes: Uint8Array, at: number, key: Uint8Array): boolean {
  for (let i = key.length - 1; i >= 0; i--) if (bytes[at + i] !== key[i]) return false;
  return true;
}

function varintBytes(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  return value < 0x1000_0000 ? 4 : 5;
}

function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  while (value >= 0x80) {
    bytes[at++] = (value & 0x7f) | 0x80;
    value = Math.floor(value / 0x80);
  }
  bytes[at++] = value;
  return at;
}
