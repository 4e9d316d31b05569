import { SeededRandom } from '#base';

const errors = [
  ...['GEOADD g 200 1 x', 'GEOADD g a 1 x', 'GEOADD g NX 1 1', 'GEOADD g NX XX 1 1 a', 'GEODIST g Palermo Catania xx'],
  ...['GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km COUNT 0', 'GEOSEARCH g FROMMEMBER foo BYRADIUS 1 km'],
  ...['GEOSEARCH g FROMLONLAT 15 37 BYRADIUS -1 km', 'GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 1 km ANY'],
  ...['GEORADIUS g 15 37 200 km STORE x WITHDIST', 'GEORADIUSBYMEMBER g foo 200 km', 'GEORADIUS g 15 37 a km'],
  ...['GEOSEARCHSTORE d g FROMLONLAT 15 37 BYBOX 400 400 km WITHDIST', 'GEOSEARCH g FROMLONLAT 15 37 BYBOX a 4 m'],
  ...['GEOSEARCH g FROMLONLAT 15 37 BYBOX 400 -1 m', 'GEOSEARCH g FROMLONLAT 15 37 ASC ASC ASC'],
  ...['GEOSEARCH g BYRADIUS 4 m ASC ASC ASC', 'GEOSEARCH g FROMLONLAT 15 37 FROMMEMBER Palermo BYBOX 4 1 m'],
];

/** Random places, and searches around them: in small and large areas, over the poles and beyond the date line. */
function searches(): readonly string[] {
  const random = new SeededRandom(4);
  const longitude = (): string => ((random.below(3.6e8) - 1.8e8) / 1e6).toFixed(4);
  const latitude = (): string => ((random.below(1.7e8) - 0.85e8) / 1e6).toFixed(4);
  const member = (): string => `m${random.below(2_000)}`;
  const lines = ['GEOADD p 179.9999 0 east -179.9999 0 west 0 0 middle'];
  for (let at = 0; at < 2_000; at += 10)
    lines.push(`GEOADD p ${Array.from({ length: 10 }, (_, i) => `${longitude()} ${latitude()} m${at + i}`).join(' ')}`);
  for (let at = 0; at < 200; at++) {
    const length = [1, 50, 500, 3_000, 9_000, 21_000][random.below(6)]!;
    const order = random.below(2) === 0 ? 'ASC' : 'DESC';
    const center = random.below(3) === 0 ? `FROMMEMBER ${member()}` : `FROMLONLAT ${longitude()} ${latitude()}`;
    const area =
      random.below(2) === 0 ? `BYRADIUS ${length} km` : `BYBOX ${length} ${[1, 500, 3_000][random.below(3)]} km`;
    lines.push(`GEOSEARCH p ${center} ${area} ${order} WITHDIST`, `GEODIST p ${member()} ${member()} mi`);
    lines.push(`GEOHASH p ${member()}`, `GEOPOS p ${member()} none`);
  }
  return lines;
}

/** Places, one after the other. */
export const places: readonly (readonly string[])[] = [
  'GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania',
  ...['ZRANGE g 0 -1 WITHSCORES', 'GEOHASH g Palermo none', 'GEODIST g Palermo Catania km', 'GEODIST g Palermo none'],
  'GEOSEARCH g FROMLONLAT 15 37 BYRADIUS 200 km ASC WITHCOORD WITHDIST WITHHASH',
  ...[
    'GEORADIUS g 15 37 200 km DESC COUNT 1',
    'GEORADIUSBYMEMBER g Palermo 200 km ASC',
    'GEORADIUS g 15 37 200 km STORE s',
  ],
  ...['ZRANGE s 0 -1 WITHSCORES', 'GEOSEARCHSTORE s g FROMLONLAT 15 37 BYBOX 400 400 km STOREDIST'],
  ...[
    'ZRANGE s 0 -1 WITHSCORES',
    'GEOSEARCHSTORE s g FROMLONLAT 0 0 BYRADIUS 1 m',
    'EXISTS s',
    'GEOADD g CH 14 38 Palermo',
  ],
  ...errors,
  ...searches(),
].map((line) => line.split(' '));
