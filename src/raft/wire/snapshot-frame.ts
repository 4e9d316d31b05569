import { crc32 } from 'node:zlib';
import { ByteReader, BytesError, ByteWriter } from '#base';
import type { SnapshotMetadata } from '../core/message.ts';
import { decodeOrThrow, readSnapshotMetadata, writeSnapshotMetadata } from './codec.ts';

/**
 * A snapshot is sent as numbered pieces: piece 0 describes it, pieces 1 to n contain the state, and piece n + 1 ends
 * it. All pieces of a snapshot have the same `transfer` ID.
 *
 * ```text
 *  piece  u8 version | u8 type | varint transfer | varint sequence | u32 crc32 of the body | body
 *         body of begin: varint term | u8 requested | metadata        of data: bytes        of end: varint state bytes
 *  ack    u8 version | u8 status | varint transfer | varint next
 * ```
 */
export type SnapshotPiece =
  | {
      readonly type: 'begin';
      readonly transfer: number;
      readonly sequence: 0;
      /** The sender's term. */
      readonly term: number;
      /** True if the receiver requested the snapshot because its state was lost. False if the sender's core did. */
      readonly requested: boolean;
      readonly metadata: SnapshotMetadata;
    }
  | { readonly type: 'data'; readonly transfer: number; readonly sequence: number; readonly data: Uint8Array }
  | { readonly type: 'end'; readonly transfer: number; readonly sequence: number; readonly stateBytes: number };

/** The receiver's response to a piece, or its request for a snapshot. */
export interface SnapshotAck {
  /** 0 if `status` is `wanted`. */
  readonly transfer: number;
  /** The next sequence number that the receiver needs. It has processed all earlier pieces. */
  readonly next: number;
  /**
   * - `progress`: continue from `next`.
   * - `done`: the state has been restored.
   * - `refused`: the receiver does not want the snapshot or cannot restore it.
   * - `unknown`: the receiver does not recognize this transfer, so the sender must start again.
   * - `wanted`: the receiver has lost its state and needs a snapshot.
   */
  readonly status: SnapshotAckStatus;
}

// The positions in these lists are part of the protocol. Only add values at the end.
const pieceTypes = ['begin', 'data', 'end'] as const;
const ackStatuses = ['progress', 'done', 'refused', 'unknown', 'wanted'] as const;
export type SnapshotAckStatus = (typeof ackStatuses)[number];

const version = 1;

export function encodeSnapshotPiece(piece: SnapshotPiece): Uint8Array {
  const writer = new ByteWriter(64 + (piece.type === 'data' ? piece.data.length : 0));
  writer.u8(version).u8(pieceTypes.indexOf(piece.type)).varint(piece.transfer).varint(piece.sequence);
  const crcAt = writer.length;
  writer.u32(0);
  const bodyAt = writer.length;
  switch (piece.type) {
    case 'begin':
      writer.varint(piece.term).u8(piece.requested ? 1 : 0);
      writeSnapshotMetadata(writer, piece.metadata);
      break;
    case 'data':
      writer.raw(piece.data);
      break;
    case 'end':
      writer.varint(piece.stateBytes);
      break;
  }
  writer.patchU32(crcAt, crc32(writer.finish().subarray(bodyAt)));
  // The writer is not used again, so its buffer need not be copied.
  return writer.finish();
}

/** Decodes a piece. Its `data` is a view of `bytes`. Throws the `RaftError` `corrupt` for invalid bytes. */
export function decodeSnapshotPiece(bytes: Uint8Array): SnapshotPiece {
  return decodeOrThrow('snapshot piece', () => {
    const reader = openFrame(bytes);
    const typeByte = reader.u8();
    const type = pieceTypes[typeByte];
    const transfer = reader.varint();
    const sequence = reader.varint();
    const crc = reader.u32();
    const body = bytes.subarray(reader.offset);
    if (crc32(body) !== crc) throw new BytesError(`checksum mismatch in piece ${sequence}`);
    switch (type) {
      case 'begin': {
        if (sequence !== 0) throw new BytesError(`a begin piece must have sequence 0, got ${sequence}`);
        const term = reader.varint();
        const requested = reader.u8() === 1;
        const metadata = readSnapshotMetadata(reader);
        reader.end();
        return { type, transfer, sequence, term, requested, metadata };
      }
      case 'data':
        return { type, transfer, sequence, data: body };
      case 'end': {
        const stateBytes = reader.varint();
        reader.end();
        return { type, transfer, sequence, stateBytes };
      }
      default:
        throw new BytesError(`unknown piece type ${typeByte}`);
    }
  });
}

export function encodeSnapshotAck(ack: SnapshotAck): Uint8Array {
  return new ByteWriter(32)
    .u8(version)
    .u8(ackStatuses.indexOf(ack.status))
    .varint(ack.transfer)
    .varint(ack.next)
    .copy();
}

/** Decodes an acknowledgement. Throws the `RaftError` `corrupt` for invalid bytes. */
export function decodeSnapshotAck(bytes: Uint8Array): SnapshotAck {
  return decodeOrThrow('snapshot ack', () => {
    const reader = openFrame(bytes);
    const status = ackStatuses[reader.u8()];
    if (status === undefined) throw new BytesError('unknown status');
    const transfer = reader.varint();
    const next = reader.varint();
    reader.end();
    return { transfer, next, status };
  });
}

/** Checks the version byte, and returns a reader positioned after it. */
function openFrame(bytes: Uint8Array): ByteReader {
  const reader = new ByteReader(bytes);
  const actualVersion = reader.u8();
  if (actualVersion !== version) throw new BytesError(`unsupported version ${actualVersion}; expected ${version}`);
  return reader;
}
