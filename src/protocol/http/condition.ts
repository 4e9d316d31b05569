import { type Condition, ConditionType, ifAbsent, ifPresent } from '../command.ts';
import { DcacheError } from '../errors.ts';

/*
 * If-Match and If-None-Match (RFC 9110 §13.1.1, §13.1.2). The ETag of a value is its revision, and is strong.
 *
 * For a read, If-Match is evaluated first: if none of its ETags matches the value (strong comparison), the status is
 * 412. Then If-None-Match: if one of its ETags matches the value (weak comparison), the status is 304 (§13.2.2). For
 * a missing key, the status is always 404 (§13.2.1).
 *
 * For a write, the log can evaluate a single condition: If-None-Match: *, If-Match: *, or If-Match with one ETag of
 * this server. ETags from elsewhere never match. Anything else is rejected, never ignored. For the deletion of a
 * missing key, the status is 404.
 *
 * If-Modified-Since and If-Unmodified-Since are ignored, as the RFC requires for a server without dates.
 */

type Header = string | readonly string[] | undefined;

/** A parsed header: `*` for any existing value, or the ETags as sent, including any `W/` prefix. */
export type EtagList = '*' | readonly string[];

/** The conditions of a read. */
export interface ReadConditions {
  readonly ifMatch: EtagList | undefined;
  readonly ifNoneMatch: EtagList | undefined;
}

/** The strong ETag of a revision, RFC 9110 §8.8.3. */
export function formatEtag(revision: number): string {
  return `"${revision}"`;
}

/** Parses the If-Match and If-None-Match headers of a read. Throws `bad-argument` for an invalid list of ETags. */
export function parseReadConditions(match: Header, noneMatch: Header): ReadConditions {
  return { ifMatch: parseEtags('If-Match', match), ifNoneMatch: parseEtags('If-None-Match', noneMatch) };
}

/**
 * Evaluates the conditions for an existing value.
 * @returns `unchanged` if the client already has this value (304), `failed` if it requires another one (412)
 */
export function judgeRead(
  { ifMatch, ifNoneMatch }: ReadConditions,
  revision: number,
): 'found' | 'unchanged' | 'failed' {
  const etag = formatEtag(revision);
  if (ifMatch !== undefined && ifMatch !== '*' && !ifMatch.includes(etag)) return 'failed';
  if (ifNoneMatch === undefined) return 'found';
  const isListed = ifNoneMatch === '*' || ifNoneMatch.some((tag) => tag === etag || tag === `W/${etag}`);
  return isListed ? 'unchanged' : 'found';
}

/** A revision that no value can have. Reaching it would take 285 years at a million writes per second. */
const impossibleRevision = Number.MAX_SAFE_INTEGER;

/**
 * Parses a write's condition, or returns undefined if it has none. If none of the ETags could ever match, returns a
 * condition that always fails instead of throwing, because permissions and the key's existence must be checked first.
 * Throws `bad-argument` for unsupported conditions.
 */
export function parseWriteCondition(match: Header, noneMatch: Header): Condition | undefined {
  const ifNoneMatch = parseEtags('If-None-Match', noneMatch, '* for a write');
  const ifMatch = parseEtags('If-Match', match, '* or one quoted ETag such as "42" for a write');
  if (ifNoneMatch !== undefined) {
    if (ifNoneMatch !== '*' || ifMatch !== undefined)
      throw new DcacheError(
        'bad-argument',
        'a conditional write must use either If-None-Match: *, or If-Match with * or one ETag',
      );
    return ifAbsent;
  }
  if (ifMatch === undefined) return undefined;
  if (ifMatch === '*') return ifPresent;
  const revisions = new Set(ifMatch.map(revisionOf).filter((revision) => revision !== undefined));
  if (revisions.size > 1)
    throw new DcacheError(
      'bad-argument',
      'for a write, If-Match must be * or a single ETag from this server, such as "42"',
    );
  const [revision = impossibleRevision] = revisions;
  return { type: ConditionType.revision, revision };
}

/**
 * Extracts the revision from an ETag issued by this server. Returns undefined for foreign ETags and for weak ETags,
 * which never satisfy If-Match.
 */
function revisionOf(etag: string): number | undefined {
  const digits = /^"([1-9]\d{0,15})"$/.exec(etag)?.[1];
  return digits !== undefined && Number.isSafeInteger(Number(digits)) ? Number(digits) : undefined;
}

/**
 * An `entity-tag` of RFC 9110 §8.8.3 with the surrounding commas and spaces. A list may have empty elements (§5.6.1).
 */
const etagPattern = /[\t ,]*((?:W\/)?"[!\x23-\x7e\x80-\xff]*")[\t ]*(?=,|$)/y;
const listSyntax = '* or a comma-separated list of quoted ETags such as "42"';
const onlySeparators = /^[\t ,]*$/;

/** Parses the header `name`, if present. `expected` describes the valid syntax for the error message. */
function parseEtags(name: string, header: Header, expected = listSyntax): EtagList | undefined {
  if (header === undefined) return undefined;
  const text = typeof header === 'string' ? header : header.join();
  if (text.trim() === '*') return '*';
  const etags: string[] = [];
  let at = 0;
  for (;;) {
    etagPattern.lastIndex = at;
    const match = etagPattern.exec(text);
    if (!match) break;
    etags.push(match[1]!);
    at = etagPattern.lastIndex;
  }
  if (etags.length === 0 || !onlySeparators.test(text.slice(at)))
    // Show the header without additional quotes, because missing quotes are a common error.
    throw new DcacheError(
      'bad-argument',
      `${name} must be ${expected}, got ${text.trim().slice(0, 80) || 'an empty header'}`,
    );
  return etags;
}
