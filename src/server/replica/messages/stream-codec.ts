import { ByteReader, BytesError, ByteWriter } from '#base';
import type { Batch, Position, Slice } from './backlog.ts';

/*
 * The frames of the message stream. Numbers are varints unless their size is given.
 *
 *   frame     type:u8 | term | the fields of its type
 *   request   position | origin:u64 | requestNumber | body:bytes
 *   append    token | unused:u8 | lastNumber | floor | slice
 *   ack       token | isRejected:u8 | position
 *   collect   position
 *   report    backlogState:u8 | slice
 *
 *   position  term | number | coveredIndex
 *   slice     after:position | start:position | count | count x batch
 *   batch     position | origin:u64 | requestNumber | counts:bytes | body:bytes
 */

// These numbers are sent on the wire. Add new ones, but never change existing ones.
export const FrameType = { request: 0, append: 1, ack: 2, collect: 3, report: 4 } as const;

/** How complete a node's backlog is, as reported to a new leader. Never change these numbers: they go on the wire. */
export const BacklogState = {
  /** The node has restarted or has skipped batches, and has not caught up since. */
  incomplete: 0,
  /** The backlog has every batch that the node has ever acknowledged. */
  complete: 1,
  /** The node assigned the latest batch numbers itself, so no other node has later batches from that term. */
  sequencer: 2,
} as const;
export type BacklogState = (typeof BacklogState)[keyof typeof BacklogState];

/** Asks the leader to add a batch. The sender has seen the stream up to `position` without finding that batch. */
export interface Request extends Pick<Batch, 'origin' | 'request' | 'body'> {
  readonly type: typeof FrameType.request;
  readonly term: number;
  readonly position: Position;
}

/** Carries the next batches from the leader to a follower. */
export interface Append {
  readonly type: typeof FrameType.append;
  readonly term: number;
  /** A flow control counter that grows with the bytes sent to this follower. The acknowledgment echoes it. */
  readonly token: number;
  /** The number of the leader's last batch. */
  readonly lastNumber: number;
  /** The highest batch number that all members have received. */
  readonly floor: number;
  readonly slice: Slice;
}

/** A follower's response to `Append`, with the position that it has reached. */
export interface Ack {
  readonly type: typeof FrameType.ack;
  readonly term: number;
  readonly token: number;
  /** Whether the follower rejected the slice because it was intended for a different position. */
  readonly isRejected: boolean;
  readonly position: Position;
}

/** A new leader's request for the batches that follow `position`. */
export interface Collect {
  readonly type: typeof FrameType.collect;
  readonly term: number;
  readonly position: Position;
}

/** The response to `Collect`. After sending it, a node ignores all frames from earlier terms. */
export interface Report {
  readonly type: typeof FrameType.report;
  readonly term: number;
  readonly backlogState: BacklogState;
  readonly slice: Slice;
}

export type StreamFrame = Request | Append | Ack | Collect | Report;

export function encodeStreamFrame(frame: StreamFrame): Uint8Array {
  const writer = new ByteWriter(64).u8(frame.type).varint(frame.term);
  switch (frame.type) {
    case FrameType.request:
      writePosition(writer, frame.position).u64(frame.origin).varint(frame.request).bytes(frame.body);
      break;
    case FrameType.append:
      writer.varint(frame.token).u8(0).varint(frame.lastNumber).varint(frame.floor);
      writeSlice(writer, frame.slice);
      break;
    case FrameType.ack:
      writePosition(writer.varint(frame.token).u8(Number(frame.isRejected)), frame.position);
      break;
    case FrameType.collect:
      writePosition(writer, frame.position);
      break;
    case FrameType.report:
      writeSlice(writer.u8(frame.backlogState), frame.slice);
  }
  return writer.finish();
}

/** Decodes a frame into objects that share no memory with `bytes`. Throws a `BytesError` if it is malformed. */
export function decodeStreamFrame(bytes: Uint8Array): StreamFrame {
  const reader = new ByteReader(bytes);
  const type = reader.u8();
  const term = reader.varint();
  switch (type) {
    case FrameType.request:
      return {
        type,
        term,
        position: readPosition(reader),
        origin: reader.u64(),
        request: reader.varint(),
        body: new Uint8Array(reader.bytes()),
      };
    case FrameType.append: {
      const token = reader.varint();
      // Skip the unused byte.
      reader.u8();
      return { type, term, token, lastNumber: reader.varint(), floor: reader.varint(), slice: readSlice(reader) };
    }
    case FrameType.ack:
      return { type, term, token: reader.varint(), isRejected: reader.u8() === 1, position: readPosition(reader) };
    case FrameType.collect:
      return { type, term, position: readPosition(reader) };
    case FrameType.report:
      return { type, term, backlogState: reader.u8() as BacklogState, slice: readSlice(reader) };
    default:
      throw new BytesError(`unknown message stream frame type ${type}`);
  }
}

function writePosition(writer: ByteWriter, { term, number, coveredIndex }: Position): ByteWriter {
  return writer.varint(term).varint(number).varint(coveredIndex);
}

function readPosition(reader: ByteReader): Position {
  return { term: reader.varint(), number: reader.varint(), coveredIndex: reader.varint() };
}

function writeSlice(writer: ByteWriter, { after, start, batches }: Slice): void {
  writePosition(writer, after);
  writePosition(writer, start).varint(batches.length);
  for (const { position, origin, request, counts, body } of batches)
    writePosition(writer, position).u64(origin).varint(request).bytes(counts).bytes(body);
}

function readSlice(reader: ByteReader): Slice {
  return { after: readPosition(reader), start: readPosition(reader), batches: reader.many(readBatch) };
}

function readBatch(reader: ByteReader): Batch {
  return {
    position: readPosition(reader),
    origin: reader.u64(),
    request: reader.varint(),
    counts: new Uint8Array(reader.bytes()),
    body: new Uint8Array(reader.bytes()),
  };
}
