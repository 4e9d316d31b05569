import { ByteReader, ByteWriter } from '#base';
import { type Command, readCommand, writeCommand } from '#protocol/commands';
import { type Outcome, readOutcome, writeOutcome } from '../../cluster/peers/forward-codec.ts';

/*
 * Encodes an I/O thread's writes and their results, in the format that followers use for forwarded writes. Each write
 * has an ID, because results can arrive in any order. `timeout` is the client's timeout in milliseconds plus one, or
 * 0 if it has none. `checkAge` is the time since the `checkedAtMs` of the client's connection, in milliseconds.
 *
 *   writes     repeated: requestId:varint | timeout:varint | checkAge:varint | failsFast:u8 | command
 *   outcomes   repeated: requestId:varint | outcome
 */

/** The age of a connection that was never checked. */
const maxCheckAgeMs = 2 ** 31 - 1;

/** A write that an I/O thread has received. */
export interface NumberedWrite {
  readonly requestId: number;
  /** `Infinity` if the client has not specified a timeout. */
  readonly timeoutMs: number;
  readonly checkAgeMs: number;
  readonly failsFast: boolean;
  readonly command: Command;
}

export function writeNumbered(
  writer: ByteWriter,
  { requestId, timeoutMs, checkAgeMs, failsFast, command }: NumberedWrite,
): void {
  const timeout = timeoutMs === Number.POSITIVE_INFINITY ? 0 : Math.max(0, Math.floor(timeoutMs)) + 1;
  writeCommand(
    writer
      .varint(requestId)
      .varint(timeout)
      .varint(Math.floor(Math.min(checkAgeMs, maxCheckAgeMs)))
      .u8(Number(failsFast)),
    command,
  );
}

/** Decodes a batch of writes. Keys and values are views of `bytes`. */
export function* decodeWrites(bytes: Uint8Array): Generator<NumberedWrite> {
  const reader = new ByteReader(bytes);
  while (reader.remaining > 0) {
    const requestId = reader.varint();
    const timeout = reader.varint();
    const timeoutMs = timeout === 0 ? Number.POSITIVE_INFINITY : timeout - 1;
    yield {
      requestId,
      timeoutMs,
      checkAgeMs: reader.varint(),
      failsFast: reader.u8() === 1,
      command: readCommand(reader),
    };
  }
}

export function encodeOutcomes(outcomes: readonly (readonly [requestId: number, outcome: Outcome])[]): Uint8Array {
  const writer = new ByteWriter(outcomes.length * 16);
  for (const [requestId, outcome] of outcomes) writeOutcome(writer.varint(requestId), outcome);
  return writer.finish();
}

export function* decodeOutcomes(bytes: Uint8Array): Generator<readonly [requestId: number, outcome: Outcome]> {
  const reader = new ByteReader(bytes);
  while (reader.remaining > 0) yield [reader.varint(), readOutcome(reader)];
}
