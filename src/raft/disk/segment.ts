import { crc32 } from 'node:zlib';
import { Copies } from '#base';
import { RaftError, unknownFormatError } from '../errors.ts';

/**
 * A log file: a header sector, then commit frames, then zeros. The file gets its full size and header before its
 * final name. So a write into it cannot run out of space and does not change its length.
 *
 * ```text
 *  0        8       12     16         24      28     36      40
 *  +--------+-------+------+----------+-------+------+-------+--------------+ ... +-------------+ ...
 *  |DCRAFTWL|version| salt | sequence | crc32 | size | crc32 | zeros to 512 | commit frames     | zeros
 *  | 8      |u32    | u32  | u64      | u32   | u64  | u32   |              |
 *
 *  commit frame, aligned to 32 bytes, so that its header is within one sector:
 *  0        4             8        12            16          20         24           32
 *  +--------+-------------+--------+-------------+-----------+----------+------------+---------+------+-------------+
 *  | length | payload crc | number | zero sectors| header crc| unsynced | its crc    | payload | 0xdc | zeros to 32 |
 *  | u32    | u32         | u32    | u32         | u32       | u32      | u32, zeros |         |      |             |
 * ```
 *
 * A *synced* frame is written when all earlier ones are durable, and is durable before the next one is written.
 * `unsynced` and its checksum are zero. A power failure can tear such a frame only if it is the last. A sector that was
 * not written still contains zeros. Therefore each frame stores how many of its sectors contain only zeros. If the
 * checksum is wrong, there are more zero sectors than that, and no frame follows, then the frame is torn. It was never
 * acknowledged and is removed. Any other damage is corruption and causes an error. (This assumes that a device writes
 * each 512-byte sector completely or not at all.)
 *
 * A *deferred* frame gets its sync later (docs/design/log.md#durability). `unsynced` counts the frames that are not
 * durable when it is written, including itself. A power failure can damage any of these in any way, because the device
 * may read a page while the next frame is copied into it. So the log ends before a damaged deferred frame, unless a
 * later frame states that it was durable.
 */

export const segmentHeaderBytes = 512;
/** A frame's header and its trailer byte. */
export const frameOverheadBytes = 33;

/** Byte offsets of the fields in a segment's header. Each checksum covers all the bytes before it. */
const HeaderField = { version: 8, salt: 12, sequence: 16, crc: 24, size: 28, sizeCrc: 36, end: 40 } as const;

/** Byte offsets of the fields in a frame's header. The payload length is at offset 0. */
const FrameField = {
  payloadCrc: 4,
  number: 8,
  zeroSectors: 12,
  headerCrc: 16,
  unsynced: 20,
  unsyncedCrc: 24,
  padding: 28,
} as const;

const sectorBytes = 512;
const frameAlignment = 32;
const frameHeaderBytes = 32;
/** The last byte of every frame, before its padding. */
const trailer = 0xdc;
const trailerBytes = 1;
const magic = new TextEncoder().encode('DCRAFTWL');
const version = 1;
const frameAllocator = new Copies();

export interface SegmentHeader {
  /** The first segment of a log has number 1. Each new one gets the next number. */
  readonly sequence: number;
  /** A random number, so that no payload can look like a frame of its segment. */
  readonly salt: number;
  /** Size of the file in bytes. Undefined in logs of earlier versions, which did not store it. */
  readonly size: number | undefined;
}

/** Encodes the first sector of a segment. */
export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes);
  const view = new DataView(bytes.buffer);
  bytes.set(magic);
  view.setUint32(HeaderField.version, version);
  view.setUint32(HeaderField.salt, header.salt);
  setUint64(view, HeaderField.sequence, header.sequence);
  view.setUint32(HeaderField.crc, crc32(bytes.subarray(0, HeaderField.crc)));
  if (header.size === undefined) return bytes;
  setUint64(view, HeaderField.size, header.size);
  view.setUint32(HeaderField.sizeCrc, crc32(bytes.subarray(0, HeaderField.sizeCrc)));
  return bytes;
}

/**
 * Decodes the header of a segment. Throws the `RaftError` `corrupt` if it is invalid or if the file is shorter than
 * when it was created, because frames could be missing at its end. Throws `foreign` for another version of the format.
 */
export function decodeSegmentHeader(bytes: Uint8Array, path: string): SegmentHeader {
  if (bytes.length < segmentHeaderBytes)
    throw new RaftError(
      'corrupt',
      `${path} is ${bytes.length} bytes; a segment must be at least ${segmentHeaderBytes} bytes`,
    );
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (!magic.every((byte, at) => bytes[at] === byte))
    throw new RaftError('corrupt', `${path} at offset 0: not a log segment`);
  if (crc32(bytes.subarray(0, HeaderField.crc)) !== view.getUint32(HeaderField.crc))
    throw new RaftError('corrupt', `${path} at offset 24: checksum mismatch in the segment header`);
  if (view.getUint32(HeaderField.version) !== version)
    throw unknownFormatError(path, view.getUint32(HeaderField.version), version);
  const size = isZero(bytes, HeaderField.size, HeaderField.end) ? undefined : getUint64(view, HeaderField.size);
  if (size !== undefined && crc32(bytes.subarray(0, HeaderField.sizeCrc)) !== view.getUint32(HeaderField.sizeCrc))
    throw new RaftError('corrupt', `${path} at offset 36: checksum mismatch in the segment header`);
  if (size !== undefined && bytes.length < size)
    throw new RaftError('corrupt', `${path} at offset ${bytes.length}: the file is truncated; expected ${size} bytes`);
  return { salt: view.getUint32(HeaderField.salt), sequence: getUint64(view, HeaderField.sequence), size };
}

function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, Math.floor(value / 0x1_0000_0000));
  view.setUint32(at + 4, value >>> 0);
}

function getUint64(view: DataView, at: number): number {
  return view.getUint32(at) * 0x1_0000_0000 + view.getUint32(at + 4);
}

/** Size of a frame in its segment, in bytes. */
export function frameBytes(payloadBytes: number): number {
  return Math.ceil((frameHeaderBytes + payloadBytes + trailerBytes) / frameAlignment) * frameAlignment;
}

/**
 * Encodes a frame to be written at `position`, which must be a multiple of 32. Pads the frame to a multiple of 32.
 * `number` counts the segment's frames from 1. `unsynced` is 0 for a synced frame; see the layout above.
 */
export function encodeCommitFrame(
  payload: Uint8Array,
  number: number,
  salt: number,
  position: number,
  unsynced = 0,
): Uint8Array {
  const bytes = frameAllocator.allocate(frameBytes(payload.length));
  const view = new DataView(bytes.buffer, bytes.byteOffset, frameHeaderBytes);
  bytes.set(payload, frameHeaderBytes);
  bytes[frameHeaderBytes + payload.length] = trailer;
  view.setUint32(0, payload.length);
  view.setUint32(FrameField.payloadCrc, crc32(payload));
  view.setUint32(FrameField.number, number);
  view.setUint32(
    FrameField.zeroSectors,
    countZeroSectors(bytes, 0, position, frameHeaderBytes + payload.length + trailerBytes),
  );
  view.setUint32(FrameField.headerCrc, headerCrc(bytes, 0, salt));
  if (unsynced > 0) {
    view.setUint32(FrameField.unsynced, unsynced);
    view.setUint32(FrameField.unsyncedCrc, crc32(bytes.subarray(0, FrameField.unsyncedCrc), salt));
  }
  return bytes;
}

/** The end of the frames in a segment. */
export interface SegmentEnd {
  /** The position of the next frame. */
  readonly position: number;
  /** The number of the next frame. */
  readonly number: number;
  /** Size of a torn write after `position`, in bytes. It must be overwritten with zeros before the next write. */
  readonly tornBytes: number;
}

/**
 * Calls `onFrame` for each complete frame, in order. Throws the `RaftError` `corrupt` with file and offset for any
 * damage, except for a torn end if `isLast` is true.
 */
export function scanFrames(
  bytes: Uint8Array,
  salt: number,
  isLast: boolean,
  path: string,
  onFrame: (payload: Uint8Array, payloadPosition: number) => void,
): SegmentEnd {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let position = segmentHeaderBytes;
  let isDeferred = false;
  for (let number = 1; ; number++) {
    const damage = damageAt(bytes, view, position, number, salt);
    if (damage === 'end' || damage === 'full') return { position, number, tornBytes: 0 };
    // If the header is invalid, assume that the frame is deferred only if the previous frame was.
    const unsynced = unsyncedAt(bytes, view, position, salt);
    if (unsynced !== undefined) isDeferred = unsynced > 0;
    if (damage !== undefined) {
      const laterFrameOffset = findLaterFrame(bytes, view, position + frameAlignment, number, salt);
      // Only a torn write is tolerated: it is in the last segment, was never proven durable, and either looks torn or
      // was deferred.
      if (!isLast || laterFrameOffset !== undefined || !(damage.mayBeTorn || isDeferred)) {
        const detail =
          laterFrameOffset === undefined
            ? ''
            : `; frame ${view.getUint32(laterFrameOffset + FrameField.number)} at offset ${laterFrameOffset} is intact`;
        throw new RaftError('corrupt', `${path} at offset ${position}: ${damage.description}${detail}`);
      }
      return { position, number, tornBytes: lastNonZero(bytes, position) + 1 - position };
    }
    const length = view.getUint32(position);
    onFrame(
      bytes.subarray(position + frameHeaderBytes, position + frameHeaderBytes + length),
      position + frameHeaderBytes,
    );
    position += frameBytes(length);
  }
}

interface Damage {
  readonly description: string;
  readonly mayBeTorn: boolean;
}

/**
 * Describes the damage of the frame at `position`. Returns undefined if it is intact, `end` if only zeros follow, and
 * `full` if there is no space for another frame.
 */
function damageAt(
  bytes: Uint8Array,
  view: DataView,
  position: number,
  number: number,
  salt: number,
): Damage | 'end' | 'full' | undefined {
  if (position + frameHeaderBytes > bytes.length) return 'full';
  if (isZero(bytes, position, position + frameHeaderBytes)) {
    if (isZero(bytes, position, bytes.length)) return 'end';
    return { description: `the header of frame ${number} is missing`, mayBeTorn: true };
  }
  if (view.getUint32(position + FrameField.headerCrc) !== headerCrc(bytes, position, salt))
    return { description: `checksum mismatch in the header of frame ${number}`, mayBeTorn: false };
  const actualNumber = view.getUint32(position + FrameField.number);
  if (actualNumber !== number)
    return { description: `expected frame ${number}, got frame ${actualNumber}`, mayBeTorn: false };
  const length = view.getUint32(position);
  const end = position + frameHeaderBytes + length + trailerBytes;
  if (end > bytes.length)
    return { description: `frame ${number} of ${length} bytes extends past the end of the file`, mayBeTorn: false };
  const payload = bytes.subarray(position + frameHeaderBytes, end - trailerBytes);
  if (crc32(payload) === view.getUint32(position + FrameField.payloadCrc) && bytes[end - trailerBytes] === trailer)
    return undefined;
  const zeroSectors = countZeroSectors(bytes, position, position, end - position);
  return {
    description: `checksum mismatch in frame ${number}`,
    mayBeTorn: zeroSectors > view.getUint32(position + FrameField.zeroSectors),
  };
}

/** The position of a later frame which proves that the damaged frame `number` was durable. */
function findLaterFrame(
  bytes: Uint8Array,
  view: DataView,
  from: number,
  number: number,
  salt: number,
): number | undefined {
  for (let at = from; at + frameHeaderBytes <= bytes.length; at += frameAlignment) {
    if (view.getUint32(at + FrameField.headerCrc) === 0 || view.getUint32(at + FrameField.number) <= number) continue;
    const unsynced = unsyncedAt(bytes, view, at, salt);
    // When this frame was written, all frames but the last `unsynced` were durable.
    if (unsynced !== undefined && view.getUint32(at + FrameField.number) - unsynced >= number) return at;
  }
  return undefined;
}

/** Returns the `unsynced` field of the frame at `at`, or undefined if a header checksum does not match. */
function unsyncedAt(bytes: Uint8Array, view: DataView, at: number, salt: number): number | undefined {
  if (view.getUint32(at + FrameField.headerCrc) !== headerCrc(bytes, at, salt)) return undefined;
  if (isZero(bytes, at + FrameField.unsynced, at + FrameField.padding)) return 0;
  return view.getUint32(at + FrameField.unsyncedCrc) === crc32(bytes.subarray(at, at + FrameField.unsyncedCrc), salt)
    ? view.getUint32(at + FrameField.unsynced)
    : undefined;
}

function headerCrc(bytes: Uint8Array, at: number, salt: number): number {
  return crc32(bytes.subarray(at, at + FrameField.headerCrc), salt);
}

/**
 * Counts the file sectors whose overlap with the range [start, start + length) of `bytes` is all zeros. `position` is
 * the file offset that corresponds to `start`.
 */
function countZeroSectors(bytes: Uint8Array, start: number, position: number, length: number): number {
  let count = 0;
  for (let at = 0; at < length;) {
    const size = Math.min(sectorBytes - ((position + at) % sectorBytes), length - at);
    if (isZero(bytes, start + at, start + at + size)) count++;
    at += size;
  }
  return count;
}

function isZero(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to; at++) if (bytes[at] !== 0) return false;
  return true;
}

/** Returns the offset of the last nonzero byte after `from`, or `from` if there is none. */
function lastNonZero(bytes: Uint8Array, from: number): number {
  let at = bytes.length - 1;
  while (at > from && bytes[at] === 0) at--;
  return at;
}
