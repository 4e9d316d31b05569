import { type Collection, CollectionType, finish, item } from '#base';
import { type ItemsEvent, nullArray, PutRule, RespDouble, type RespReply, withoutZeros } from '#protocol/commands';
import { collectionUpdate, findCollection, putOperation } from '../command/collections.ts';
import type { Arguments, Entries, ReadHandlers, RespCommand } from '../command/command.ts';
import { type Definition, define } from '../command/define.ts';
import { memberLookup } from '../execution/look-ups.ts';
import { keywordOf, syntaxError, throwIfRejected } from '../syntax/arguments.ts';
import {
  coordinatesOfMember,
  countCandidates,
  findMatches,
  type GeoMatch,
  newSearch,
  parseCoordinates,
  parseUnit,
  readOptions,
  readRadius,
  type Search,
} from './geo-search.ts';
import { type Coordinates, decodeGeohash, distanceOf, encodeGeohash, formatGeohash } from './geohash.ts';

const { sortedSet } = CollectionType;

const unitSyntax = '(M | KM | FT | MI)';
const optionsSyntax = '[WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]';
const storeSyntax = '[STORE key | STOREDIST key]';
const areaSyntax = `(FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius ${unitSyntax} | BYBOX width height ${unitSyntax})`;

const rulesByOption: Readonly<Record<string, number>> = {
  NX: PutRule.absent,
  XX: PutRule.present,
  CH: PutRule.countsChanged,
};

function parseGeoadd(args: Arguments): ReturnType<typeof putOperation> {
  let ruleBits = 0;
  let at = 2;
  for (; at < args.length && Object.hasOwn(rulesByOption, keywordOf(args[at])); at++)
    ruleBits |= rulesByOption[keywordOf(args[at])]!;
  const conflictingRules = PutRule.absent | PutRule.present;
  const hasConflict = (ruleBits & conflictingRules) === conflictingRules;
  const locationCount = (args.length - at) / 3;
  if (locationCount === 0 || !Number.isInteger(locationCount) || hasConflict) throw syntaxError();
  const items = Array.from({ length: locationCount }, (_, i) => {
    const [longitude, latitude, member] = args.slice(at + 3 * i, at + 3 * i + 3);
    return item(member!, undefined, encodeGeohash(parseCoordinates(longitude!, latitude!)));
  });
  return putOperation(items, ruleBits);
}

/** As in Redis, coordinates have up to 17 decimals. */
function coordinatesReply({ longitude, latitude }: Coordinates): RespReply {
  return [longitude, latitude].map((degrees) => new RespDouble(degrees, withoutZeros(degrees.toFixed(17))));
}

function searchReply(found: readonly GeoMatch[], { replyOptions, unit: metersPerUnit }: Search): RespReply {
  if (replyOptions.size === 0) return found.map(({ member }) => member);
  return found.map(({ member, distance, hash, location }) => {
    const parts: RespReply[] = [member];
    if (replyOptions.has('WITHDIST')) parts.push((distance / metersPerUnit).toFixed(4));
    if (replyOptions.has('WITHHASH')) parts.push(Math.floor(hash));
    if (replyOptions.has('WITHCOORD')) parts.push(coordinatesReply(location));
    return parts;
  });
}

function storeMatches(
  entries: Entries,
  target: Uint8Array,
  found: readonly GeoMatch[],
  search: Search,
  event: ItemsEvent,
): number {
  const items = found.map(({ member, hash, distance }) =>
    item(member, undefined, search.storesDistance ? distance / search.unit : hash),
  );
  throwIfRejected(entries.apply(collectionUpdate(target, sortedSet, event, putOperation(items), { replaces: true })));
  return items.length;
}

/** The argument index of the radius in GEORADIUS and in GEORADIUSBYMEMBER. */
const radiusAfterCoordinates = 4;
const radiusAfterMember = 3;

type SearchRequest = readonly [collection: Collection | undefined, search: Search];

/** Parses GEORADIUS or GEORADIUSBYMEMBER. `radiusAt` is the index of the radius argument. */
function parseRadiusSearch(
  args: Arguments,
  entries: Pick<Entries, 'find'>,
  radiusAt: number,
  rules: { readonly canStore: boolean },
): SearchRequest {
  const collection = findCollection(entries, args[1]!, sortedSet);
  const search = newSearch();
  const hasCoordinates = radiusAt === radiusAfterCoordinates;
  search.center = hasCoordinates ? parseCoordinates(args[2]!, args[3]!) : coordinatesOfMember(collection, args[2]!);
  // As in Redis, GEORADIUSBYMEMBER does not validate the radius if the key is missing.
  if (collection || hasCoordinates) readRadius(search, args, radiusAt);
  readOptions(search, args, radiusAt + 2, collection, rules);
  return [collection, search];
}

/** Builds the handlers for a search that stores nothing. If the area has many locations, it runs in steps. */
function createSearchHandlers(
  parseRequest: (args: Arguments, entries: Pick<Entries, 'find'>) => SearchRequest,
): ReadHandlers {
  return {
    read: (args, entries) => {
      const [collection, search] = parseRequest(args, entries);
      return searchReply(finish(findMatches(collection, search)), search);
    },
    combine: (args, entries) => {
      const [collection, search] = parseRequest(args, entries);
      return {
        collections: [collection],
        size: countCandidates(collection, search),
        *toSteps([snapshot]) {
          return searchReply(yield* findMatches(snapshot, search), search);
        },
      };
    },
  };
}

/** Returns the positions of GEORADIUS's source key and its STORE key, if any. */
function keyPositions(args: Arguments): readonly number[] {
  const positions = [1];
  // Options start after the radius and unit at the earliest. If STORE is repeated, the last one wins.
  for (let at = radiusAfterMember + 2; at + 1 < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'STORE' || option === 'STOREDIST') positions[1] = ++at;
  }
  return positions;
}

/** Defines a radius search and its read-only variant. `radiusAt` is the index of the radius argument. */
function defineRadiusSearch(name: string, syntax: string, summary: string, radiusAt: number): readonly Definition[] {
  return [
    {
      syntax: `${name} ${syntax} ${optionsSyntax} ${storeSyntax}`,
      flags: 'write denyoom movablekeys',
      summary,
      keysAt: keyPositions,
      change: (args, entries) => {
        const [collection, search] = parseRadiusSearch(args, entries, radiusAt, { canStore: true });
        const found = finish(findMatches(collection, search));
        return search.target
          ? storeMatches(entries, search.target, found, search, 'georadiusstore')
          : searchReply(found, search);
      },
      // Without a STORE key, the command runs as a read.
      asRead: (args) =>
        keyPositions(args).length === 1
          ? createSearchHandlers((...input) => parseRadiusSearch(...input, radiusAt, { canStore: true }))
          : undefined,
    },
    {
      syntax: `${name}_ro ${syntax} ${optionsSyntax}`,
      summary,
      ...createSearchHandlers((...input) => parseRadiusSearch(...input, radiusAt, { canStore: false })),
    },
  ];
}

/** Defines a command that looks up members' locations. `toReply` receives undefined for a missing member. */
function defineLookup(
  name: string,
  summary: string,
  toReply: (location: Coordinates | undefined) => RespReply,
): Definition {
  return {
    syntax: `${name} key [member ...]`,
    summary,
    ...memberLookup(sortedSet, (collection, member) => {
      const found = collection?.find(member);
      return toReply(found && decodeGeohash(found.score));
    }),
  };
}

export const geoCommands: readonly RespCommand[] = define('geo', [
  {
    syntax: 'geoadd key [NX | XX] [CH] (longitude latitude member) ...',
    flags: 'write denyoom',
    summary: 'Adds locations to a geospatial index.',
    toCommand: (args) => collectionUpdate(args[1]!, sortedSet, 'zadd', parseGeoadd(args)),
  },
  {
    syntax: 'geodist key member1 member2 [M | KM | FT | MI]',
    summary: 'Returns the distance between two locations.',
    read: ([, key, from, to, unit, ...extra], entries) => {
      const metersPerUnit = unit ? parseUnit(unit) : 1;
      if (extra.length > 0) throw syntaxError();
      const collection = findCollection(entries, key!, sortedSet);
      const start = collection?.find(from!);
      const end = collection?.find(to!);
      if (!start || !end) return undefined;
      return (distanceOf(decodeGeohash(start.score), decodeGeohash(end.score)) / metersPerUnit).toFixed(4);
    },
  },
  defineLookup('geohash', 'Returns locations as geohashes.', (location) => location && formatGeohash(location)),
  defineLookup('geopos', 'Returns the coordinates of locations.', (location) =>
    location ? coordinatesReply(location) : nullArray,
  ),
  ...defineRadiusSearch(
    'georadius',
    `key longitude latitude radius ${unitSyntax}`,
    'Returns the locations within a radius of a point.',
    radiusAfterCoordinates,
  ),
  ...defineRadiusSearch(
    'georadiusbymember',
    `key member radius ${unitSyntax}`,
    'Returns the locations within a radius of a member.',
    radiusAfterMember,
  ),
  {
    syntax: `geosearch key ${areaSyntax} ${optionsSyntax}`,
    summary: 'Returns the locations in an area.',
    ...createSearchHandlers((args, entries) => {
      const collection = findCollection(entries, args[1]!, sortedSet);
      const search = newSearch();
      readOptions(search, args, 2, collection, { isSearch: true });
      return [collection, search];
    }),
  },
  {
    syntax: `geosearchstore destination source ${areaSyntax} [COUNT count [ANY]] [ASC | DESC] [STOREDIST]`,
    flags: 'write denyoom',
    summary: 'Stores the locations in an area.',
    change: (args, entries) => {
      const collection = findCollection(entries, args[2]!, sortedSet);
      const search = newSearch();
      readOptions(search, args, 3, collection, { isSearch: true, isStoring: true });
      return storeMatches(entries, args[1]!, finish(findMatches(collection, search)), search, 'geosearchstore');
    },
  },
]);
