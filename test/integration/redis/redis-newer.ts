/** A node answers as Redis 7.4, and is compared with Redis 8. This file has what differs between these versions, and from 7.0. */

/** Removes what Redis 8 has changed in a reply: the digits of coordinates, and counters of streams. */
export function asOfRedis74([name]: readonly string[], reply: string): string {
  if (name!.startsWith('GEO'))
    return reply.replace(
      /(?:\$\d+\r\n|,)(-?\d+\.\d{5,}(?:e-\d+)?)\r\n/g,
      (_, text) => `${Number(text).toFixed(12)}\r\n`,
    );
  if (name !== 'XINFO') return reply;
  if (!reply.includes('radix-tree-keys')) return reply;
  return reply.replace(/^[*%]\d+/, '').replace(/\$\d+\r\n(idmp|pids|iids)-\w+\r\n:\d+\r\n/g, '');
}

/** Whether the reply describes the server itself, or has other words in Redis 8. */
export function isOpenBesideRedis8(args: readonly string[]): boolean {
  return /^(HELLO|(ACL (LIST|CAT|GETUSER default)|MODULE LIST|COMMAND GETKEYS\w* PFMERGE a|NOSUCH)$)/.test(
    args.join(' '),
  );
}

/** Matches `name flag`. Scripts may not call commands that wait for items, and `WAIT` never waits here. Redis 8 has added the others. */
export const flagsThatDiffer: RegExp = /^(b\w+ noscript|wait(aof)? blocking|cluster\|\S+ loading|p?subscribe denyoom)$/;

const numbers = [
  '19.99',
  '0.1',
  '1e17',
  '4611686018427387904',
  '1e21',
  '0.000123456',
  '1.5e-5',
  '-1e-7',
  '123456789012.5',
];
const lines = (...texts: string[]): string[][] => texts.map((text) => text.split(' '));

/** A stream with the entries 1 to 9. One group has read 7, and needs 3 and 5. The other one has read 8, and needs 6. */
const stream = lines(
  'DEL s',
  ...Array.from({ length: 9 }, (_, at) => `XADD s ${at + 1} f v`),
  ...['XGROUP CREATE s g 0', 'XREADGROUP GROUP g c COUNT 7 STREAMS s >', 'XACK s g 1 2 4 6 7'],
  ...['XGROUP CREATE s h 5', 'XREADGROUP GROUP h c COUNT 3 STREAMS s >', 'XACK s h 7 8'],
);

/** Commands whose replies have changed since Redis 7.0. */
export const newerCommands: readonly (readonly string[])[] = [
  ...numbers.flatMap((number) => [
    ['EVAL', "redis.call('set', 'n', tonumber(ARGV[1])) return redis.call('get', 'n')", '0', number],
    ...lines(`ZADD z ${number} m`, 'ZSCORE z m'),
  ]),
  ['EVAL', "return {type(os.clock()), redis.call('wait', 0, 0), redis.call('waitaof', 0, 0, 0)}", '0'],
  ...lines(
    'BITCOUNT no a b',
    'BITCOUNT no 0',
    'BITCOUNT no -1 -2 x',
    'BITPOS no 1 a',
    'BITPOS no 1 0 a x',
    'BITCOUNT z a b',
  ),
  ...lines('XADD lag 1 f v', 'XGROUP CREATE lag g 0 ENTRIESREAD 7', 'XGROUP CREATE lag h $ ENTRIESREAD 7'),
  ...['XADD lag 2 f v', 'XREADGROUP GROUP g c STREAMS lag >', 'XADD lag MAXLEN 1 3 f v', 'XDEL lag 3'].flatMap((line) =>
    lines(line, 'XINFO GROUPS lag'),
  ),
  ...lines('LREM no -9223372036854775808 a'),
  ...lines('SCAN -1', 'HSCAN no -1', 'XADD x 5 f v', 'XDEL x 5', 'XSETID x 3'),
  ...lines(
    'RPUSH l a',
    'SADD set a',
    'OBJECT ENCODING l',
    'OBJECT ENCODING set',
    'CONFIG GET set-max-listpack-entries',
  ),
  ...lines(`RPUSH l ${'x'.repeat(9_000)}`, `SADD set ${'x'.repeat(65)}`, 'OBJECT ENCODING l', 'OBJECT ENCODING set'),
  ...lines('MSET a abc b xy c 1234'),
  ...['DIFF', 'DIFF1', 'ANDOR', 'ONE'].flatMap((name) =>
    lines(`BITOP ${name} d a b no c`, 'GET d', `BITOP ${name} d a`),
  ),
  ...['KEEPREF', 'DELREF', 'ACKED'].flatMap((mode) =>
    ['MAXLEN 0', 'MAXLEN 6', 'MAXLEN 8', 'MINID 5', 'MINID 99'].flatMap((limit) =>
      [`XTRIM s ${limit} ${mode}`, `XADD s ${mode} ${limit} 10 f v`].flatMap((trim) => [
        ...stream,
        ...lines(trim, 'XRANGE s - +', 'XPENDING s g', 'XPENDING s h'),
      ]),
    ),
  ),
  ...lines('XTRIM s ACKED DELREF MAXLEN 1', 'XTRIM x MAXLEN 0 ACKED'),
];
