import type { Collection } from '#base';
import { RespError } from '#protocol/commands';
import type { Arguments } from '../command/command.ts';
import { keywordOf, requireInteger, syntaxError, textOf } from '../syntax/arguments.ts';
import { parseScore } from '../syntax/scores.ts';
import { type Coordinates, decodeGeohash, distanceOf, isValidLocation, rangesAround } from './geohash.ts';

const metersPerUnit: Readonly<Record<string, number>> = { M: 1, KM: 1_000, FT: 0.3048, MI: 1_609.34 };

/** Parses a distance unit and returns its length in meters. Throws a `RespError`. */
export function parseUnit(argument: Uint8Array | undefined): number {
  const meters = metersPerUnit[keywordOf(argument)];
  if (meters === undefined) throw new RespError('ERR unsupported unit provided. please use M, KM, FT, MI');
  return meters;
}

/** Parses and validates coordinates. Throws a `RespError`. */
export function parseCoordinates(longitude: Uint8Array, latitude: Uint8Array): Coordinates {
  const location = { longitude: parseScore(longitude), latitude: parseScore(latitude) };
  if (isValidLocation(location)) return location;
  const pair = `${location.longitude.toFixed(6)},${location.latitude.toFixed(6)}`;
  throw new RespError(`ERR invalid longitude,latitude pair ${pair}`);
}

/** The parameters of a search. Lengths are in meters. */
export interface Search {
  center: Coordinates | undefined;
  radius: number | undefined;
  box: readonly [width: number, height: number] | undefined;
  /** The number of meters in the unit that the client used. */
  unit: number;
  /** The maximum number of matches, or 0 for no limit. */
  count: number;
  /** Set by ANY: the search stops at the first `count` matches, which may not be the nearest. */
  isAny: boolean;
  order: 'ASC' | 'DESC' | undefined;
  /** Any of WITHDIST, WITHHASH and WITHCOORD. */
  readonly replyOptions: Set<string>;
  /** The key given with STORE or STOREDIST. */
  target: Uint8Array | undefined;
  storesDistance: boolean;
}

export function newSearch(): Search {
  return {
    center: undefined,
    radius: undefined,
    box: undefined,
    unit: 1,
    count: 0,
    isAny: false,
    order: undefined,
    replyOptions: new Set(),
    target: undefined,
    storesDistance: false,
  };
}

/** Parses `radius unit` into `search`, starting at index `at`. Throws a `RespError`. */
export function readRadius(search: Search, args: Arguments, at: number): void {
  const radius = parseScore(args[at], 'ERR need numeric radius');
  if (radius < 0) throw new RespError('ERR radius cannot be negative');
  search.unit = parseUnit(args[at + 1]);
  search.radius = radius * search.unit;
}

/**
 * Returns a member's coordinates, or throws a `RespError`. For a missing key they are arbitrary, as nothing matches.
 */
export function coordinatesOfMember(collection: Collection | undefined, member: Uint8Array): Coordinates {
  const found = collection?.find(member);
  if (collection && !found) throw new RespError('ERR could not decode requested zset member');
  return decodeGeohash(found?.score ?? 0);
}

/** Determines which options a command accepts. */
interface OptionRules {
  /** Set for GEOSEARCH and GEOSEARCHSTORE. */
  readonly isSearch?: boolean;
  /** Set for GEOSEARCHSTORE. */
  readonly isStoring?: boolean;
  /** Set for the GEORADIUS commands that accept STORE and STOREDIST. */
  readonly canStore?: boolean;
}

/**
 * Parses the options of any search command into `search`. FROMMEMBER is looked up in `collection`. Throws a
 * `RespError`.
 */
export function readOptions(
  search: Search,
  args: Arguments,
  firstOptionAt: number,
  collection: Collection | undefined,
  { isSearch = false, canStore = false, isStoring = false }: OptionRules,
): void {
  /** The options seen so far. An option may be repeated, but not combined with its alternative. */
  const seen = new Set<string>();
  for (let at = firstOptionAt; at < args.length; at++) {
    const option = keywordOf(args[at]);
    seen.add(option);
    const remaining = args.length - at - 1;
    if (option === 'WITHDIST' || option === 'WITHHASH' || option === 'WITHCOORD') search.replyOptions.add(option);
    else if (option === 'ANY') search.isAny = true;
    else if (option === 'ASC' || option === 'DESC') search.order = option;
    else if (option === 'COUNT' && remaining >= 1) {
      search.count = Number(requireInteger(args[++at]));
      if (search.count <= 0) throw new RespError('ERR COUNT must be > 0');
    } else if (canStore && (option === 'STORE' || option === 'STOREDIST') && remaining >= 1) {
      search.target = args[++at]!;
      search.storesDistance = option === 'STOREDIST';
    } else if (isStoring && option === 'STOREDIST') search.storesDistance = true;
    else if (isSearch && option === 'FROMMEMBER' && remaining >= 1 && !seen.has('FROMLONLAT'))
      search.center = coordinatesOfMember(collection, args[++at]!);
    else if (isSearch && option === 'FROMLONLAT' && remaining >= 2 && !seen.has('FROMMEMBER')) {
      search.center = parseCoordinates(args[at + 1]!, args[at + 2]!);
      at += 2;
    } else if (isSearch && option === 'BYRADIUS' && remaining >= 2 && !seen.has('BYBOX')) {
      readRadius(search, args, at + 1);
      at += 2;
    } else if (isSearch && option === 'BYBOX' && remaining >= 3 && !seen.has('BYRADIUS')) {
      const width = parseScore(args[at + 1], 'ERR need numeric width');
      const height = parseScore(args[at + 2], 'ERR need numeric height');
      if (width < 0 || height < 0) throw new RespError('ERR height or width cannot be negative');
      search.unit = parseUnit(args[at + 3]);
      search.box = [width * search.unit, height * search.unit];
      at += 3;
    } else throw syntaxError();
  }
  checkOptions(search, textOf(args[0]!), { isSearch, isStoring });
}

/** Throws a `RespError` if options conflict, or a required option is missing. */
function checkOptions(search: Search, commandName: string, { isSearch, isStoring }: OptionRules): void {
  if (search.replyOptions.size > 0 && (isStoring || search.target))
    throw new RespError(
      `ERR ${isStoring ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS'} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`,
    );
  if (isSearch && !search.center)
    throw new RespError(`ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${commandName}`);
  if (isSearch && search.radius === undefined && !search.box)
    throw new RespError(`ERR exactly one of BYRADIUS and BYBOX can be specified for ${commandName}`);
  if (search.isAny && search.count === 0) throw new RespError('ERR the ANY argument requires COUNT argument');
}

export interface GeoMatch {
  readonly member: Uint8Array;
  readonly hash: number;
  readonly location: Coordinates;
  /** The distance from the center, in meters. */
  readonly distance: number;
}

/** The number of items read per step. */
const itemsPerStep = 1_000;

/** Returns a location's distance from the center, or undefined if it is outside the search area. */
function distanceIn({ center, radius, box }: Search, location: Coordinates): number | undefined {
  if (box) {
    const [width, height] = box;
    if (distanceOf(center!, { ...center!, latitude: location.latitude }) > height / 2) return undefined;
    if (distanceOf({ ...location, longitude: center!.longitude }, location) > width / 2) return undefined;
  }
  const distance = distanceOf(center!, location);
  return radius !== undefined && distance > radius ? undefined : distance;
}

/** Returns the rank ranges of the members that may lie within the search area. */
function candidateRanges(
  collection: Collection | undefined,
  { center, box, radius }: Search,
): (readonly [number, number])[] {
  if (!collection) return [];
  // Half the width plus half the height bounds the distance from a box's center to any point in it.
  const meters = box ? (box[0] + box[1]) / 2 : radius!;
  const includesEqual = false;
  return rangesAround(center!, meters).map(([from, to]) => [
    collection.countBelow(from, includesEqual),
    collection.countBelow(to, includesEqual),
  ]);
}

/** The number of members that a search reads. */
export function countCandidates(collection: Collection | undefined, search: Search): number {
  return candidateRanges(collection, search).reduce((sum, [from, to]) => sum + to - from, 0);
}

/** Finds the locations in the area, in the requested order. Yields when other clients may be served. */
export function* findMatches(
  collection: Collection | undefined,
  search: Search,
): Generator<undefined, readonly GeoMatch[]> {
  const { count, isAny } = search;
  const found: GeoMatch[] = [];
  const hasEnoughMatches = (): boolean => isAny && found.length === count;
  for (const [from, end] of candidateRanges(collection, search))
    for (let at = from; at < end && !hasEnoughMatches(); at += itemsPerStep) {
      for (const { member, score } of collection!.range(at, Math.min(itemsPerStep, end - at))) {
        const location = decodeGeohash(score);
        const distance = distanceIn(search, location);
        if (distance !== undefined && !hasEnoughMatches()) found.push({ member, hash: score, location, distance });
      }
      yield;
    }
  // COUNT without ANY returns the nearest matches, so it implies ascending order.
  const order = search.order ?? (count > 0 && !isAny ? 'ASC' : undefined);
  if (order) found.sort((a, b) => (order === 'ASC' ? 1 : -1) * (a.distance - b.distance));
  return count > 0 ? found.slice(0, count) : found;
}
