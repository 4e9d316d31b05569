// A counter has a part for each node, so that concurrent increments add up.
//
// Example: a and b both add 1 to 5 at the same time. With one number, both would send 6, and an increment would be
// lost. Here a sends its part, 1, and b sends its own. Both nodes add the parts to 5 and have 7.
//
// A stamp is a cluster time, which orders writes. A rank is a hash of the writing node, which breaks ties between equal
// stamps (`version.ts`).

import { BytesError } from '#base';

/** One node's contribution to a counter. Only that node modifies it. */
export interface Part {
  /** Stamp of the first change. A later deletion of the counter removes the part. */
  readonly born: number;
  /** Stamp of the last change. For a part created by `set`, this is `born` plus the writer's rank, which breaks ties. */
  readonly changed: number;
  readonly amount: number;
  /** Expiry time in cluster time; 0 for never. */
  readonly expiresAtMs: number;
}

/**
 * The version of a counter's latest deletion or `set`. It invalidates parts that started before `stamp`, and numbers
 * that were set earlier. A part that started at the same stamp is concurrent and survives, regardless of arrival order.
 */
export interface Floor {
  readonly stamp: number;
  readonly rank: number;
}

/**
 * A mergeable counter. It has one part for each node that has incremented it, and a floor below which parts are
 * invalid. Merging takes the later version of each part. Concurrent counts therefore add up, in whatever order they
 * arrive.
 *
 * (Shapiro, Preguiça, Baquero, Zawirski: Conflict-free Replicated Data Types, 2011, the PN-counter. Here a deletion
 * also removes concurrent counts that are older.)
 */
export interface Counter {
  readonly floor: Floor;
  readonly parts: ReadonlyMap<string, Part>;
}

export const noFloor: Floor = { stamp: 0, rank: 0 };
export const noCounter: Counter = { floor: noFloor, parts: new Map() };

/** Merges two counters. The operation is commutative, associative and idempotent. */
export function mergeCounters(a: Counter, b: Counter): Counter {
  const parts = new Map(a.parts);
  for (const [id, part] of b.parts) {
    const existingPart = parts.get(id);
    if (existingPart === undefined || isLater(part, existingPart)) parts.set(id, part);
  }
  return withFloor(higherFloor(a.floor, b.floor), parts);
}

export function higherFloor(a: Floor, b: Floor): Floor {
  return a.stamp > b.stamp || (a.stamp === b.stamp && a.rank >= b.rank) ? a : b;
}

/** Applies a deletion to a counter, which removes the parts that started before it. */
export function applyFloor(counter: Counter, floor: Floor): Counter {
  const higher = higherFloor(counter.floor, floor);
  return higher === counter.floor ? counter : withFloor(higher, counter.parts);
}

/** Returns the counter with `by` added to a part. Creates the part if necessary. */
export function addToPart(counter: Counter, id: string, by: number, stamp: number, expiresAtMs: number): Counter {
  const existingPart = counter.parts.get(id) ?? { born: stamp, amount: 0, expiresAtMs };
  const part = { ...existingPart, changed: stamp, amount: existingPart.amount + by };
  return { floor: counter.floor, parts: new Map(counter.parts).set(id, part) };
}

/** The sum. Parts are added in the order of their names, so that rounding is the same on every node. */
export function totalOf(counter: Counter): number {
  const parts = [...counter.parts].sort(([a], [b]) => (a < b ? -1 : 1));
  return parts.reduce((total, [, { amount }]) => total + amount, 0);
}

/** The counter without the parts that have expired. Each part expires independently. */
export function withoutExpiredParts(counter: Counter, nowMs: number): Counter {
  const isExpired = ({ expiresAtMs }: Part): boolean => expiresAtMs !== 0 && expiresAtMs <= nowMs;
  if (![...counter.parts.values()].some(isExpired)) return counter;
  return { floor: counter.floor, parts: new Map([...counter.parts].filter(([, part]) => !isExpired(part))) };
}

/** Returns the start stamp of the newest part, or 0 if there is none. Ignores parts created by `set`. */
export function latestPartStart(counter: Counter): number {
  let last = 0;
  for (const [id, { born }] of counter.parts) if (!isSetPart(id) && born > last) last = born;
  return last;
}

/** When the first and the last part expire; 0 for never. */
export function expiryRange(counter: Counter): { readonly firstMs: number; readonly lastMs: number } {
  const expiryTimes = [...counter.parts.values()].map(({ expiresAtMs }) => expiresAtMs || Number.POSITIVE_INFINITY);
  const finiteOrZero = (ms: number): number => (Number.isFinite(ms) ? ms : 0);
  return { firstMs: finiteOrZero(Math.min(...expiryTimes)), lastMs: finiteOrZero(Math.max(...expiryTimes)) };
}

/** Whether `part` replaces `existingPart`, which is another version of the same part, in a merge. */
function isLater(part: Part, existingPart: Part): boolean {
  if (part.changed !== existingPart.changed) return part.changed > existingPart.changed;
  // For a number stored with `set`, each node derives the expiry time from its own clocks. The earliest one wins.
  return part.expiresAtMs < existingPart.expiresAtMs;
}

/** Returns the name of the part that represents a number stored with `set`. */
export function setPartId(stamp: number): string {
  return `=${stamp.toString(36)}`;
}

function isSetPart(id: string): boolean {
  return id.startsWith('=');
}

/** The name of a new part. `rank` identifies the incrementing node. */
export function partId(stamp: number, rank: number): string {
  return `${stamp.toString(36)}.${rank.toString(36)}`;
}

/** Builds a counter from a floor and those of the parts that survive it. */
function withFloor(floor: Floor, parts: ReadonlyMap<string, Part>): Counter {
  // For a number stored with `set`, `changed` is the stamp plus the rank.
  const isAboveFloor = ([id, { born, changed }]: [string, Part]): boolean =>
    born > floor.stamp || (born === floor.stamp && (!isSetPart(id) || changed - born >= floor.rank));
  return { floor, parts: new Map([...parts].filter(isAboveFloor)) };
}

/**
 * A counter is encoded as a record whose value is the total. Its tags contain the rest: `\0=stamp` and `\0-rank` for
 * the floor, and `\0+id:born:changed:amount:expiresAtMs` for each part. `changed` is relative to `born`. All numbers
 * except `amount` are in base 36.
 */
const internalMark = '\0';
const floorMark = '\0=';
const rankMark = '\0-';
const partMark = '\0+';

/** Whether these tags encode a counter. The floor's stamp is always a counter's last tag. */
export function isCounter(tags: readonly string[]): boolean {
  return tags.length > 0 && tags[tags.length - 1]!.startsWith(floorMark);
}

/** Whether this is an application tag rather than an internal tag. */
export function isUserTag(tag: string): boolean {
  return !tag.startsWith(internalMark);
}

/** Returns the application's tags, followed by the tags that encode the counter. */
export function encodeCounterTags({ floor, parts }: Counter, tags: readonly string[]): string[] {
  const partTags = Array.from(parts, ([id, { born, changed, amount, expiresAtMs }]) =>
    // `join` and `concat` return compact copies. Template literals and `push` would double the memory of a counter.
    [partMark + id, toBase36(born), toBase36(changed - born), amount, toBase36(expiresAtMs)].join(':'),
  );
  const rankTags = floor.rank === 0 ? [] : [rankMark + toBase36(floor.rank)];
  return tags.filter(isUserTag).concat(partTags, rankTags, floorMark + toBase36(floor.stamp));
}

/** Reads what `encodeCounterTags` wrote. Throws a `BytesError` for anything else. */
export function decodeCounterTags(tags: readonly string[]): Counter {
  let stamp = 0;
  let rank = 0;
  const parts = new Map<string, Part>();
  for (const tag of tags) {
    if (tag.startsWith(floorMark)) stamp = parseBase36(tag.slice(floorMark.length), tag);
    else if (tag.startsWith(rankMark)) rank = parseBase36(tag.slice(rankMark.length), tag);
    else if (tag.startsWith(partMark)) {
      const [id = '', startText, deltaText, amount = '', expiryText] = tag.slice(partMark.length).split(':');
      if (amount === '' || !Number.isFinite(Number(amount))) throw invalidPartError(tag);
      const born = parseBase36(startText, tag);
      parts.set(id, {
        born,
        changed: born + parseBase36(deltaText, tag),
        amount: Number(amount),
        expiresAtMs: parseBase36(expiryText, tag),
      });
    }
  }
  return { floor: { stamp, rank }, parts };
}

function toBase36(value: number): string {
  return Math.ceil(value).toString(36);
}

function parseBase36(digits: string | undefined, tag: string): number {
  const value = digits === undefined ? -1 : Number.parseInt(digits, 36);
  if (!Number.isSafeInteger(value) || value < 0) throw invalidPartError(tag);
  return value;
}

function invalidPartError(tag: string): BytesError {
  return new BytesError(`invalid counter part ${JSON.stringify(tag.slice(0, 100))}`);
}
