import { ByteReader, ByteWriter } from '@dcache/base';
import { DcacheError } from '../errors.js';
import { readError } from '../reply-codec.js';
import { RespEncoded, RespError } from './reply.js';

/*
 * The messages with which a node gives the scripts and transactions of its clients to the leader:
 *
 *   request   number:varint | term:varint | nonce:u64 | count:varint | count x job      (without jobs: ends an earlier one)
 *   job       kind:u8 | version:u8 | count:varint | count x (database:u8 | count:varint | count x argument:bytes)
 *   results   nonce:u64 | number:varint | isEnd:u8 | count:varint | count x (job:varint | outcome)
 *   outcome   0:u8 | count:varint | count x reply    or    1:u8 | error:text    or    2:u8 | code:text | message:text
 *             or    3:u8 (declined)
 *   reply     0:u8 | RESP:bytes    or    1:u8 | error:text
 *
 * `results` is also the content of a receipt in the log.
 */

export interface RemoteCommand {
  readonly database: number;
  readonly args: readonly Uint8Array[];
}

/** A single command, those of a transaction, or pipelined ones, of which the leader may run only the first. */
export type JobKind = 'single' | 'transaction' | 'pipeline';

const kinds: readonly JobKind[] = ['single', 'transaction', 'pipeline'];

/** `version` is that of the protocol of the client. */
export interface RemoteJob {
  readonly kind: JobKind;
  readonly version: 2 | 3;
  readonly commands: readonly RemoteCommand[];
}

export interface JobRequest {
  readonly number: number;
  /** The term of the leader for which the request is. */
  readonly term: number;
  /** A secret of the sender. */
  readonly nonce: number;
  readonly jobs: readonly RemoteJob[];
}

/** `declined` means that the leader did nothing. */
export type JobOutcome = readonly (RespEncoded | RespError)[] | RespError | DcacheError | 'declined';

export interface JobResults {
  readonly nonce: number;
  readonly number: number;
  /** The leader will do nothing more for this request. */
  readonly isEnd: boolean;
  readonly outcomes: readonly (readonly [job: number, outcome: JobOutcome])[];
}

export function encodeJobRequest({ number, term, nonce, jobs }: JobRequest): Uint8Array {
  const writer = new ByteWriter(1_024).varint(number).varint(term).u64(nonce).varint(jobs.length);
  for (const { kind, version, commands } of jobs) {
    writer.u8(kinds.indexOf(kind)).u8(version).varint(commands.length);
    for (const { database, args } of commands) {
      writer.u8(database).varint(args.length);
      for (const one of args) writer.bytes(one);
    }
  }
  return writer.finish();
}

/** The arguments are views of `bytes`. Throws a `BytesError`. */
export function decodeJobRequest(bytes: Uint8Array): JobRequest {
  const reader = new ByteReader(bytes);
  const [number, term, nonce] = [reader.varint(), reader.varint(), reader.u64()];
  const jobs = reader.many(() => ({
    kind: kinds[reader.u8()] ?? 'single',
    version: reader.u8() === 3 ? (3 as const) : (2 as const),
    commands: reader.many(() => ({ database: reader.u8(), args: reader.many(() => reader.bytes()) })),
  }));
  return { number, term, nonce, jobs };
}

export function encodeJobResults({ nonce, number, isEnd, outcomes }: JobResults): Uint8Array {
  const writer = new ByteWriter(256).u64(nonce).varint(number).u8(Number(isEnd)).varint(outcomes.length);
  for (const [job, outcome] of outcomes) {
    writer.varint(job);
    if (outcome === 'declined') writer.u8(3);
    else if (outcome instanceof RespError) writer.u8(1).text(outcome.message);
    else if (outcome instanceof DcacheError) writer.u8(2).text(outcome.code).text(outcome.message);
    else {
      writer.u8(0).varint(outcome.length);
      for (const reply of outcome) {
        if (reply instanceof RespError) writer.u8(1).text(reply.message);
        else writer.u8(0).bytes(Buffer.concat(reply.parts));
      }
    }
  }
  return writer.copy();
}

/** Throws a `BytesError`. */
export function decodeJobResults(bytes: Uint8Array): JobResults {
  const reader = new ByteReader(bytes);
  const [nonce, number, isEnd] = [reader.u64(), reader.varint(), reader.u8() === 1];
  return { nonce, number, isEnd, outcomes: reader.many(() => [reader.varint(), readOutcome(reader)] as const) };
}

function readOutcome(reader: ByteReader): JobOutcome {
  switch (reader.u8()) {
    case 0:
      return reader.many(() =>
        reader.u8() === 1 ? new RespError(reader.text()) : new RespEncoded([new Uint8Array(reader.bytes())]),
      );
    case 1:
      return new RespError(reader.text());
    case 2:
      return readError(reader);
    default:
      return 'declined';
  }
}
