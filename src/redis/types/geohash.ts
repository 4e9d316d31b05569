// Encodes coordinates as 52-bit geohashes, as Redis does. Longitude and latitude are each quantized to 26 bits and
// interleaved, so the points in a grid cell form a contiguous range.

export interface Coordinates {
  readonly longitude: number;
  readonly latitude: number;
}

const axisBits = 26;
const cellsPerAxis = 2 ** axisBits;
/** The limit of the Mercator projection. */
const maxLatitude = 85.05112878;
const earthRadiusMeters = 6_372_797.560856;
const alphabet = '0123456789bcdefghjkmnpqrstuvwxyz';
/** A search subdivides its grid cells for as long as their number stays within this limit. */
const maxRanges = 24;
/** Widens a search's bounding box to allow for rounding errors. */
const marginDegrees = 1e-6;

export function isValidLocation({ longitude, latitude }: Coordinates): boolean {
  return Math.abs(longitude) <= 180 && Math.abs(latitude) <= maxLatitude;
}

/** Interleaves the bits of two 26-bit numbers, starting with the most significant bit of `odd`. */
function interleave(odd: number, even: number): number {
  let result = 0;
  for (let bit = axisBits - 1; bit >= 0; bit--) result = result * 4 + ((odd >>> bit) & 1) * 2 + ((even >>> bit) & 1);
  return result;
}

/** The inverse of `interleave`. */
function deinterleave(hash: number): readonly [odd: number, even: number] {
  let odd = 0;
  let even = 0;
  for (let rest = hash, bit = 1; bit < cellsPerAxis; bit *= 2) {
    even += (rest % 2) * bit;
    rest = Math.floor(rest / 2);
    odd += (rest % 2) * bit;
    rest = Math.floor(rest / 2);
  }
  return [odd, even];
}

/** Decodes an out-of-range score, which ZADD can set. Mimics Redis's conversion to uint64 on x86-64. */
function deinterleaveOutOfRange(score: number): readonly [odd: number, even: number] {
  const bits = score >= 2 ** 64 ? 0n : BigInt.asUintN(64, BigInt(Math.trunc(Math.max(score, -(2 ** 63)))));
  const low = deinterleave(Number(BigInt.asUintN(52, bits)));
  const high = deinterleave(Number(bits >> 52n));
  return [low[0] + high[0] * cellsPerAxis, low[1] + high[1] * cellsPerAxis];
}

/** Maps a coordinate between `-max` and `max` to its cell index. */
function quantize(value: number, max: number): number {
  return Math.min(cellsPerAxis - 1, Math.floor(((value + max) / (2 * max)) * cellsPerAxis));
}

/** Encodes coordinates as a sorted set score. `max` is the highest latitude that the grid covers. */
export function encodeGeohash({ longitude, latitude }: Coordinates, max: number = maxLatitude): number {
  return interleave(quantize(longitude, 180), quantize(latitude, max));
}

/** Decodes a geohash score to the center of its cell. */
export function decodeGeohash(score: number): Coordinates {
  const [x, y] =
    score >= 0 && score < cellsPerAxis * cellsPerAxis ? deinterleave(Math.floor(score)) : deinterleaveOutOfRange(score);
  const cellCenter = (cell: number, max: number): number => {
    const from = -max + (cell / cellsPerAxis) * 2 * max;
    const to = -max + ((cell + 1) / cellsPerAxis) * 2 * max;
    return Math.max(-max, Math.min((from + to) / 2, max));
  };
  return { longitude: cellCenter(x, 180), latitude: cellCenter(y, maxLatitude) };
}

/** Returns the standard 11-character geohash string. The last character is always 0. */
export function formatGeohash({ longitude, latitude }: Coordinates): string {
  // 180 and -180 are the same meridian, and Redis writes it as -180.
  const hash = encodeGeohash({ longitude: longitude === 180 ? -180 : longitude, latitude }, 90);
  let text = '';
  // Each character encodes five of the 52 bits, starting with the highest. The last two bits are dropped.
  for (let bits = 47; bits > 0; bits -= 5) text += alphabet[Math.floor(hash / 2 ** bits) % 32];
  return `${text}0`;
}

const radiansPerDegree = Math.PI / 180;
const radians = (degrees: number): number => degrees * radiansPerDegree;

/** The distance in meters on a sphere: https://en.wikipedia.org/wiki/Haversine_formula */
export function distanceOf(a: Coordinates, b: Coordinates): number {
  const from = radians(a.latitude);
  const to = radians(b.latitude);
  const longitudeSine = Math.sin((radians(b.longitude) - radians(a.longitude)) / 2);
  if (longitudeSine === 0) return earthRadiusMeters * Math.abs(to - from);
  const latitudeSine = Math.sin((to - from) / 2);
  return (
    2 *
    earthRadiusMeters *
    Math.asin(Math.sqrt(latitudeSine * latitudeSine + Math.cos(from) * Math.cos(to) * longitudeSine * longitudeSine))
  );
}

/** A square whose sides are 2^-depth of the whole map. `x` and `y` count such squares from the southwest corner. */
interface Square {
  readonly x: number;
  readonly y: number;
  readonly depth: number;
}

/** Returns ascending score ranges that cover every point within `meters` of a location. Ends are exclusive. */
export function rangesAround(
  { longitude, latitude }: Coordinates,
  meters: number,
): readonly (readonly [number, number])[] {
  const angle = Math.min(meters / earthRadiusMeters, Math.PI);
  // `latitudeRadius` and `longitudeRadius` are how far the circle extends from its center, in degrees of latitude and
  // longitude.
  const latitudeRadius = (angle * 180) / Math.PI;
  const containsPole = Math.abs(latitude) + latitudeRadius >= 90;
  const longitudeRadius = containsPole
    ? 180
    : (Math.asin(Math.sin(angle) / Math.cos(radians(latitude))) * 180) / Math.PI;
  // Add a margin for rounding errors. If the area crosses the date line, search all longitudes.
  const spansAllLongitudes = containsPole || Math.abs(longitude) + longitudeRadius >= 180;
  const left = spansAllLongitudes ? -180 : longitude - longitudeRadius - marginDegrees;
  const right = spansAllLongitudes ? 180 : longitude + longitudeRadius + marginDegrees;
  const bottom = latitude - latitudeRadius - marginDegrees;
  const top = latitude + latitudeRadius + marginDegrees;
  const isOutside = ({ x, y, depth }: Square): boolean => {
    const size = 2 ** -depth;
    const west = 360 * x * size - 180;
    const south = maxLatitude * (2 * y * size - 1);
    return west > right || west + 360 * size < left || south > top || south + 2 * maxLatitude * size < bottom;
  };
  // Start with the whole map. Repeatedly split each square in four, and keep those that touch the bounding box.
  let squares: readonly Square[] = [{ x: 0, y: 0, depth: 0 }];
  while (squares[0] !== undefined && squares[0].depth < axisBits) {
    const quadrants = squares.flatMap(({ x, y, depth }) =>
      [0, 1, 2, 3].map((quadrant) => ({ x: 2 * x + (quadrant >> 1), y: 2 * y + (quadrant & 1), depth: depth + 1 })),
    );
    const overlapping = quadrants.filter((square) => !isOutside(square));
    if (overlapping.length > maxRanges) break;
    squares = overlapping;
  }
  return squares.map(({ x, y, depth }) => {
    const scale = 2 ** (axisBits - depth);
    const from = interleave(x * scale, y * scale);
    return [from, from + scale * scale];
  });
}
