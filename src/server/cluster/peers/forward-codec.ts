import { ByteReader, BytesError, ByteWriter } from '#base';
import {
  type Command,
  DcacheError,
  type Reply,
  readCommand,
  readError,
  readReply,
  type SessionStamp,
  writeLogCommand,
  writeReply,
} from '#protocol/commands';

/*
 * The messages with which a follower forwards its clients' writes to the leader, as application frames of the peer
 * connection. A batch contains the writes of one event loop turn.
 *
 *   request   format:u8 | batch:varint | count:varint | count x command
 *   response  format:u8 | batch:varint | count:varint | count x outcome
 *   outcome   0:u8 | reply      or      1:u8 | code:text | message:text
 */

const forwardFormat = 1;
const OutcomeTag = { reply: 0, error: 1 } as const;

// Estimates for the initial buffer sizes. A buffer grows if necessary.
const requestHeaderBytes = 32;
const responseHeaderBytes = 16;
const typicalCommandBytes = 64;
const typicalOutcomeBytes = 10;

/** The result of a command: its reply, or an error. */
export type Outcome = Reply | DcacheError;

/** A command to forward to the leader. If `session` is set, it overrides the command's own session stamp. */
export interface ForwardedCommand {
  readonly command: Command;
  readonly session?: SessionStamp | undefined;
}

export interface ForwardRequest {
  readonly batch: number;
  readonly commands: readonly Command[];
}

export interface ForwardResponse {
  readonly batch: number;
  readonly outcomes: readonly Outcome[];
}

/** Encodes a batch of writes. `batch` is its ID, which the response echoes. `estimatedBytes` sizes the buffer. */
export function encodeForwardRequest(
  batch: number,
  writes: readonly ForwardedCommand[],
  estimatedBytes: number = writes.length * typicalCommandBytes,
): Uint8Array {
  const writer = new ByteWriter(estimatedBytes + requestHeaderBytes);
  writer.u8(forwardFormat).varint(batch).varint(writes.length);
  for (const { command, session } of writes) writeLogCommand(writer, command, session);
  return writer.finish();
}

/** Decodes a batch. Keys and values are views of `bytes`. Throws a `BytesError` if it is malformed. */
export function decodeForwardRequest(bytes: Uint8Array): ForwardRequest {
  const reader = openFrame(bytes);
  const batch = reader.varint();
  const commands = reader.many(readCommand);
  reader.end();
  return { batch, commands };
}

export function encodeForwardResponse(response: ForwardResponse): Uint8Array {
  const writer = new ByteWriter(responseHeaderBytes + response.outcomes.length * typicalOutcomeBytes);
  writer.u8(forwardFormat).varint(response.batch).varint(response.outcomes.length);
  for (const outcome of response.outcomes) writeOutcome(writer, outcome);
  return writer.finish();
}

export function writeOutcome(writer: ByteWriter, outcome: Outcome): void {
  if (outcome instanceof DcacheError) writer.u8(OutcomeTag.error).text(outcome.code).text(outcome.message);
  else writeReply(writer.u8(OutcomeTag.reply), outcome);
}

/** Decodes the leader's response. Throws a `BytesError` if it is malformed. */
export function decodeForwardResponse(bytes: Uint8Array): ForwardResponse {
  const reader = openFrame(bytes);
  const batch = reader.varint();
  const outcomes = reader.many(readOutcome);
  reader.end();
  return { batch, outcomes };
}

/** Reads one reply or error. Throws a `BytesError` if it is malformed. */
export function readOutcome(reader: ByteReader): Outcome {
  return reader.u8() === OutcomeTag.reply ? readReply(reader) : readError(reader);
}

/** Checks the format byte, and returns a reader for the rest of the frame. */
function openFrame(bytes: Uint8Array): ByteReader {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== forwardFormat)
    throw new BytesError(`unsupported forwarded batch format ${format}; this version reads ${forwardFormat}`);
  return reader;
}
