import { ByteReader, BytesError, ByteWriter, returnBuffer } from '#base';
import { readChecks, writeChecks } from '../check-codec.ts';
import type { Check } from '../command.ts';
import { DcacheError } from '../errors.ts';
import { readError } from '../reply-codec.ts';
import { nullArray, RespDouble, RespEncoded, RespError, type RespReply, RespSimple } from './reply.ts';
import { encodeRespReply } from './reply-writer.ts';

/*
 * Redis commands that read before they write, such as scripts, must run on the leader. A node forwards them as jobs,
 * which other packages call leader tasks. These messages carry the jobs and their results. A request without jobs ends
 * an earlier request.
 *
 *   request   number:varint | term:varint | nonce:u64 | count:varint | count x job
 *   job       3:u8 | version:u8 | flags:u8 | maxBytes:varint | count:varint | count x (kind:u8 | commands | checks)
 *   commands  count:varint | count x (database:u8 | count:varint | count x argument:bytes)
 *   results   nonce:u64 | number:varint | isEnd:u8 | count:varint | count x (job:varint | result)
 *   result    4:u8 | lacksScript:u8 | neededBytes:varint | revision:varint | count:varint | count x revision:varint
 *             | count:varint | count x outcome    or    2:u8 | code:text | message:text (the job has failed)
 *   outcome   tag:u8 | a payload that depends on the tag (see `writeOutcome`)
 *
 * `results` is also the content of a receipt, which delivers the results through the log along with the jobs' writes.
 */

export interface RemoteCommand {
  readonly database: number;
  readonly args: readonly Uint8Array[];
}

// Append only: the indexes are part of the protocol.
const stepKinds = ['single', 'transaction', 'part', 'wait'] as const;

/**
 * One command (`single`), or a MULTI transaction. `part` is one round of a command that removes many items in several
 * rounds, such as XTRIM. `wait` is a blocking command that waits on the leader, and must be its job's only step.
 */
export interface JobStep {
  readonly kind: (typeof stepKinds)[number];
  readonly commands: readonly RemoteCommand[];
  /** The checks for keys that the client is watching with WATCH. */
  readonly watched: readonly Check[];
}

/** Consecutive commands from one connection, forwarded to the leader. */
export interface RemoteJob {
  readonly steps: readonly JobStep[];
  /** The client's RESP version. */
  readonly version: 2 | 3;
  /** The sender's memory budget for the replies, in bytes. */
  readonly maxBytes: number;
  /** Whether the job needs its own transaction, so that its result can report the revisions of its writes. */
  readonly isAlone: boolean;
  /** Whether scripts known to the sender are included as source text instead of as digests. */
  readonly hasTexts: boolean;
}

export interface JobRequest {
  /** The request's sequence number, which its results repeat. */
  readonly number: number;
  /** The term of the leader that the request is addressed to. */
  readonly term: number;
  /** A random secret that identifies the sender's results and receipts. */
  readonly nonce: number;
  readonly jobs: readonly RemoteJob[];
}

/** A step's reply, or the error that caused it to be rolled back. */
export type StepOutcome = RespReply | DcacheError;

export interface JobResult {
  /** One outcome per step that ran. The remaining steps had no effect. */
  readonly outcomes: readonly StepOutcome[];
  /** The memory needed for the next step's reply, in bytes. */
  readonly neededBytes?: number | undefined;
  /** Whether the next step refers to a script digest that the leader does not know. */
  readonly lacksScript?: boolean | undefined;
  /** The cache's revision after the job's writes. */
  readonly revision?: number | undefined;
  /** The revisions of the job's writes. Present only if `isAlone` was set. */
  readonly revisions?: readonly number[] | undefined;
}

/**
 * Results for the request that `nonce` and `number` identify. `Version` is each client's RESP version, which is needed
 * only for encoding.
 */
export interface JobResults<Version = unknown> {
  readonly nonce: number;
  readonly number: number;
  /** Whether the leader has finished with this request. */
  readonly isEnd: boolean;
  /** `job` is an index into the request's `jobs`. A `DcacheError` means that the whole job failed. */
  readonly results: readonly (readonly [job: number, result: JobResult | DcacheError, version: Version])[];
}

/** The type of an encoded `StepOutcome`. Append only: these numbers are part of the wire protocol. */
const Tag = {
  /** A reply that is already in RESP form. */
  encoded: 0,
  /** A `RespError`. */
  error: 1,
  /** A `DcacheError`. */
  fault: 2,
  list: 3,
  nullArray: 4,
  integer: 5,
  bulk: 6,
  double: 7,
  nil: 8,
  simple: 9,
} as const;
/** `failed` must equal `Tag.fault`, because `writeOutcome` also encodes the error of a failed job. */
const ResultTag = { failed: 2, steps: 4 } as const;
const jobFormat = 3;
const JobFlag = { isAlone: 1, hasTexts: 2 } as const;

export function encodeJobRequest({ number, term, nonce, jobs }: JobRequest): Uint8Array {
  const writer = new ByteWriter(1_024).varint(number).varint(term).u64(nonce).varint(jobs.length);
  for (const { steps, version, maxBytes, isAlone, hasTexts } of jobs) {
    const flags = (isAlone ? JobFlag.isAlone : 0) | (hasTexts ? JobFlag.hasTexts : 0);
    writer.u8(jobFormat).u8(version).u8(flags).varint(maxBytes).varint(steps.length);
    for (const { kind, commands, watched } of steps) {
      writeCommands(writer.u8(stepKinds.indexOf(kind)), commands);
      writeChecks(writer, watched, /* isCompact */ false);
    }
  }
  return writer.finish();
}

function writeCommands(writer: ByteWriter, commands: readonly RemoteCommand[]): void {
  writer.varint(commands.length);
  for (const { database, args } of commands) {
    writer.u8(database).varint(args.length);
    for (const arg of args) writer.bytes(arg);
  }
}

/** Decodes a request. Its arguments are views of `bytes`. Throws a `BytesError` if it is malformed. */
export function decodeJobRequest(bytes: Uint8Array): JobRequest {
  const reader = new ByteReader(bytes);
  const number = reader.varint();
  const term = reader.varint();
  const nonce = reader.u64();
  return { number, term, nonce, jobs: reader.many(() => readJob(reader)) };
}

function readJob(reader: ByteReader): RemoteJob {
  const format = reader.u8();
  if (format !== jobFormat) throw new BytesError(`unknown job kind ${format}`);
  const version = reader.u8() === 3 ? 3 : 2;
  const readCommands = (): RemoteCommand[] =>
    reader.many(() => ({ database: reader.u8(), args: reader.many(() => reader.bytes()) }));
  const flags = reader.u8();
  const maxBytes = reader.varint();
  const steps = reader.many(() => {
    const stepKind = stepKinds[reader.u8()];
    if (!stepKind) throw new BytesError('unknown job step kind');
    return { kind: stepKind, commands: readCommands(), watched: readChecks(reader, /* isCompact */ false) };
  });
  return {
    steps,
    version,
    maxBytes,
    isAlone: (flags & JobFlag.isAlone) !== 0,
    hasTexts: (flags & JobFlag.hasTexts) !== 0,
  };
}

/** Encodes results, each for its client's RESP version. */
export function encodeJobResults({ nonce, number, isEnd, results }: JobResults<2 | 3>): Uint8Array {
  const writer = new ByteWriter(256).u64(nonce).varint(number).u8(Number(isEnd)).varint(results.length);
  for (const [job, result, version] of results) {
    writer.varint(job);
    if (result instanceof DcacheError) writeOutcome(writer, result, version);
    else {
      const { outcomes, lacksScript = false, neededBytes = 0, revision = 0, revisions = [] } = result;
      writer.u8(ResultTag.steps).u8(Number(lacksScript)).varint(neededBytes).varint(revision).varint(revisions.length);
      for (const writeRevision of revisions) writer.varint(writeRevision);
      writer.varint(outcomes.length);
      for (const outcome of outcomes) writeOutcome(writer, outcome, version);
    }
  }
  return writer.finish();
}

/** Encodes an outcome. Lists, numbers and strings keep their structure, because the requesting node inspects them. */
function writeOutcome(writer: ByteWriter, outcome: StepOutcome, version: 2 | 3): void {
  if (outcome instanceof Uint8Array) writer.u8(Tag.bulk).bytes(outcome);
  else if (typeof outcome === 'string') writer.u8(Tag.bulk).text(outcome);
  else if (outcome instanceof RespSimple) writer.u8(Tag.simple).text(outcome.text);
  else if (outcome === undefined) writer.u8(Tag.nil);
  else if (outcome === nullArray) writer.u8(Tag.nullArray);
  else if (typeof outcome === 'number' && Number.isSafeInteger(outcome) && outcome >= 0)
    writer.u8(Tag.integer).varint(outcome);
  else if (Array.isArray(outcome)) {
    writer.u8(Tag.list).varint(outcome.length);
    for (const element of outcome) writeOutcome(writer, element, version);
  } else if (outcome instanceof RespError) writer.u8(Tag.error).text(outcome.message);
  else if (outcome instanceof DcacheError) writer.u8(Tag.fault).text(outcome.code).text(outcome.message);
  else if (outcome instanceof RespDouble && outcome.text === undefined) writer.u8(Tag.double).f64(outcome.value);
  else {
    const encoded = encodeRespReply(outcome, version);
    writer.u8(Tag.encoded).bytes(encoded);
    returnBuffer(encoded);
  }
}

/** Identifies the request that encoded results belong to. Throws a `BytesError` if they are malformed. */
export function requestOfResults(bytes: Uint8Array): Pick<JobResults, 'nonce' | 'number'> {
  const reader = new ByteReader(bytes);
  return { nonce: reader.u64(), number: reader.varint() };
}

/**
 * Decodes the results of a request. Their replies are views of `bytes`. Throws a `BytesError` if they are malformed.
 */
export function decodeJobResults(bytes: Uint8Array): JobResults {
  const reader = new ByteReader(bytes);
  const nonce = reader.u64();
  const number = reader.varint();
  const isEnd = reader.u8() === 1;
  const results = reader.many(() => [reader.varint(), readResult(reader), undefined] as const);
  return { nonce, number, isEnd, results };
}

function readResult(reader: ByteReader): JobResult | DcacheError {
  const tag = reader.u8();
  if (tag === ResultTag.failed) return readError(reader);
  if (tag !== ResultTag.steps) throw new BytesError(`unknown job result kind ${tag}`);
  const lacksScript = reader.u8() === 1;
  const neededBytes = reader.varint();
  const revision = reader.varint();
  const revisions = reader.many(() => reader.varint());
  return { lacksScript, neededBytes, revision, revisions, outcomes: reader.many(() => readOutcome(reader)) };
}

function readOutcome(reader: ByteReader): StepOutcome {
  const tag = reader.u8();
  switch (tag) {
    case Tag.encoded:
      return new RespEncoded([reader.bytes()]);
    case Tag.error:
      return new RespError(reader.text());
    case Tag.fault:
      return readError(reader);
    case Tag.list:
      return reader.many(() => readOutcome(reader) as RespReply);
    case Tag.nullArray:
      return nullArray;
    case Tag.integer:
      return reader.varint();
    case Tag.bulk:
      return reader.bytes();
    case Tag.double:
      return new RespDouble(reader.f64());
    case Tag.simple:
      return new RespSimple(reader.text());
    case Tag.nil:
      return undefined;
    default:
      throw new BytesError(`unknown job result tag ${tag}`);
  }
}
