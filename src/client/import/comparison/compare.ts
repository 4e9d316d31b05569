import { type KeyHead, PayloadError, type RequestArguments, ServerError, type ServerReply, visitDump } from '#protocol';
import { parseLibraries } from '../../redis/wire.ts';
import { formatCount, lossText, type Report } from '../report/report.ts';
import type { Target } from '../target/target.ts';
import { Digest } from './digest.ts';
import { type LargeValue, readLarge } from './large-values.ts';

/** Expiry times this close together count as equal. A key that expires this soon is allowed to be missing. */
export const expiryToleranceMs = 2_000;
/**
 * Fields that expire within this time are not compared, because they could expire between the reads of the two sides.
 */
const fieldHorizonMs = 60_000;
/** Collections above this size are read in pages. */
const largeBytes = 1_048_576;
/** A batch of keys ends once it exceeds this size or reaches this number of keys. */
const maxRequestBytes = 1_048_576;
const maxRequestKeys = 1_000;
/** The reply to `PEXPIRETIME` for a missing key. */
const missingKeyExpiry = -2;

/** The expected state of a key in the target. A missing key has an empty digest. */
export interface ExpectedKey extends KeyHead {
  readonly digest: Digest;
}

export function newDigest(target: Pick<Target, 'nowMs'>): Digest {
  return new Digest(target.nowMs + fieldHorizonMs);
}

/** Compares keys with the target. Returns each key's difference, or undefined if it is equal. */
export async function findDifferences(target: Target, keys: readonly ExpectedKey[]): Promise<(string | undefined)[]> {
  const faults: (string | undefined)[] = [];
  for (const batch of splitIntoBatches(keys)) {
    const commands: RequestArguments[] = [];
    for (const expected of batch)
      commands.push([readCommandOf(target, expected), expected.key], ['PEXPIRETIME', expected.key]);
    const replies = await target.sendPipeline(batch[0]!.database, commands);
    for (const [at, expected] of batch.entries()) {
      const reply = replies[2 * at]!;
      // 1 is the reply to `EXISTS` for a large collection, which must now be read in pages.
      const actual = reply === 1 ? await readLargeDigest(target, expected) : digestOf(reply, target, expected);
      faults.push(differenceOf(expected, actual, Number(replies[2 * at + 1]), target));
    }
  }
  return faults;
}

/** Reports function libraries that are missing from the target or have different code. */
export async function compareLibraries(
  target: Target,
  expected: ReadonlyMap<string, Uint8Array>,
  report: Report,
): Promise<void> {
  if (expected.size === 0) return;
  for (const actual of (await target.sendToShards(['FUNCTION', 'LIST', 'WITHCODE'])).map(parseLibraries))
    for (const [name, code] of expected)
      if (Buffer.compare(code, actual.get(name) ?? new Uint8Array()) !== 0)
        report.problems.add(
          `the library ${name} ${actual.has(name) ? 'differs' : 'is missing'} in ${target.direction.product}`,
        );
}

/** Whether a key never expires: it has no TTL, and at least one of its items has no TTL either. */
export function isPermanent({ expiresAtMs, digest }: ExpectedKey): boolean {
  return expiresAtMs === 0 && digest.isPermanent;
}

/**
 * Reports keys that the target has lost since they were compared. `repairedLosses` is how many of `target.losses` were
 * already repaired by copying the keys again.
 */
export async function confirmTarget(target: Target, report: Report, repairedLosses: number): Promise<void> {
  const missing = report.permanentKeys - (await target.size('permanent'));
  if (missing > 0 && report.isComplete)
    report.problems.add(
      `${formatCount(missing, 'key')} disappeared from ${target.direction.target} during the comparison; keep clients disconnected until it finishes`,
    );
  await target.refresh();
  if (target.losses > repairedLosses)
    report.problems.add(`${lossText(target.direction)}; repeat the ${target.direction.verb} with --replace`);
}

/**
 * Chooses how to read a key. `GET` saves both sides the encoding and checksum of `DUMP`, but the target of an export
 * does not have to allow it.
 */
function readCommandOf({ direction }: Target, { digest }: ExpectedKey): 'GET' | 'DUMP' | 'EXISTS' {
  if (digest.type === undefined) return digest.items > 0 && direction.verb === 'import' ? 'GET' : 'DUMP';
  return digest.bytes > largeBytes ? 'EXISTS' : 'DUMP';
}

/** Splits the keys into batches of limited size, each within one database. */
function* splitIntoBatches(keys: readonly ExpectedKey[]): Generator<readonly ExpectedKey[]> {
  let end = 0;
  while (end < keys.length) {
    const start = end;
    const { database } = keys[start]!;
    let bytes = 0;
    while (keys[end]?.database === database && bytes <= maxRequestBytes && end - start < maxRequestKeys) {
      bytes += keys[end]!.digest.bytes;
      end++;
    }
    yield keys.slice(start, end);
  }
}

async function readLargeDigest(
  target: Target,
  { database, key, digest: expectedDigest }: ExpectedKey,
): Promise<Digest | Error> {
  const { type, items, bytes, hasTimedFields, horizonMs } = expectedDigest;
  const send: LargeValue['send'] = async (args) => (await target.sendPipeline(database, [args]))[0]!;
  const digest = new Digest(horizonMs);
  for await (const part of readLarge({
    key,
    type: type!,
    items,
    bytes,
    hasTimedFields,
    send,
    nowMs: () => target.nowMs,
  })) {
    if ('fault' in part) return new Error(part.fault);
    digest.add(part);
  }
  return digest;
}

/** Computes the digest of a reply to `GET` or `DUMP`. A missing key, or one of another type, gives an empty digest. */
function digestOf(reply: ServerReply, target: Target, expected: ExpectedKey): Digest | Error | ServerError {
  const digest = new Digest(expected.digest.horizonMs);
  if (reply instanceof ServerError) return reply.message.startsWith('WRONGTYPE') ? digest : reply;
  if (!(reply instanceof Uint8Array)) return digest;
  try {
    if (readCommandOf(target, expected) === 'GET') digest.add({ value: reply });
    else if (!visitDump(reply, (part) => digest.add(part))) return new Error('checksum mismatch');
    return digest;
  } catch (error) {
    if (error instanceof PayloadError) return error;
    throw error;
  }
}

/** Describes how a key differs, or returns undefined if it is equal. `actualExpiry` is the reply to `PEXPIRETIME`. */
function differenceOf(
  { digest, expiresAtMs }: ExpectedKey,
  actual: Digest | Error | ServerError,
  actualExpiry: number,
  target: Target,
): string | undefined {
  const soonMs = target.nowMs + expiryToleranceMs;
  const expiresSoon = (timeMs: number): boolean => timeMs > 0 && timeMs < soonMs;
  const isGone = actualExpiry === missingKeyExpiry || expiresSoon(actualExpiry);
  // Accept a missing or expiring key if the source's key is also about to expire, or has nothing to compare.
  if (isGone && (expiresSoon(expiresAtMs) || digest.items === 0)) return undefined;
  if (actualExpiry === missingKeyExpiry) return `it is missing in ${target.direction.product}`;
  if (!(actual instanceof Digest)) return `it cannot be compared: ${actual.message}`;
  if (!actual.equals(digest)) return 'its value differs';
  // No TTL is -1 in the reply, but 0 in `expiresAtMs`.
  const hasSameExpiry = digest.items === 0 || Math.abs(Math.max(0, actualExpiry) - expiresAtMs) <= expiryToleranceMs;
  return hasSameExpiry ? undefined : 'its expiry time differs';
}
