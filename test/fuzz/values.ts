// The values of each kind of argument. `ordinary` values are valid, and few, so that commands meet each other's data.

import { defaultLimits } from '#protocol';
import type { Words } from './words.ts';

export interface Values {
  readonly ordinary: Words;
  readonly boundary: Words;
}

const list = (text: string): Words => text.split(' ');

/** The powers of two at which a representation ends, with their neighbours and both signs. */
const limits = [7n, 8n, 15n, 16n, 31n, 32n, 52n, 53n, 62n, 63n, 64n].flatMap((bits) =>
  [-1n, 0n, 1n].flatMap((step) => [`${2n ** bits + step}`, `${-(2n ** bits + step)}`]),
);
/** Programs send these for "all" and "never". */
const extremes = list('9223372036854775807 -9223372036854775808 -9223372036854775807');
const misspelled = ['', ' ', ' 1', '1 ', '\t1', '1\n', '1\0', '\xc2\xa01', ...list('+1 -0 01 - + 1x 1.0 1e2 0x10 1_0')];
const integers = [...limits, ...extremes, ...extremes, ...extremes, ...misspelled, ...list('0 -1 1000 -1000')];
const floats = [
  ...list('inf -inf +inf Infinity -INFINITY infinit nan -nan NaN(1) -0 -0.0 0e999 .5 5. . 1e 1e+ 1E3 0.1 1e17 1e21'),
  ...list('1e308 -1e308 1.7976931348623157e308 1.7976931348623159e308 1e309 -1e999 1e4932 1e4933 1e99999999999'),
  ...list('5e-324 2e-324 1e-310 2.2250738585072014e-308 1e-400 1e-4950 1e-5000 9007199254740993 0.30000000000000004'),
  ...list('0x0p2000 -0x0p2000 0x0p-2000 0x1p1023 0x1p1024 0x1p-1074 0x1p-1075 0xep-2000 0x.8 0X1.8P1 0x 0x1p 0b1'),
  ...[`0x1${'0'.repeat(300)}p-1200`, `0x0.${'0'.repeat(299)}1p1200`, `0.${'0'.repeat(400)}1e401`],
  ...extremes,
  ...misspelled,
];

const { maxKeyBytes } = defaultLimits;
/** The limit of the node. With the default, the largest values would take most of the time. */
export const maxValueBytes = 1_048_576;
/** All keys that the server uses for itself begin with these bytes. */
const internal = '\xff\xfedb\xfe\xff';
const internalKeys = [
  ...['', '\0', '\x01', '\x02', '\x03', '\0\x10libraries', '\0\x11'].map((rest) => internal + rest),
  ...['\0', '\x01', '\x02', '\x0f'].map((database) => `${internal}\0${database}string1`),
  internal.slice(0, -1),
];
const longKeys = [-8, 0, 0, 1, 1, 1].map((more) => 'k'.repeat(maxKeyBytes + more));

/** A HyperLogLog whose estimate is marked as old. */
const sketch = (encoding: string, body: string): string => `HYLL${encoding}${'\0'.repeat(10)}\x80${body}`;
/** Valid and damaged values of a HyperLogLog. */
export const sketches: Words = [
  ...['\0', '\xaa', '\xff'].map((byte) => sketch('\0', byte.repeat(12_288))),
  ...['\x7f\xff', '\x7f\xfe', '\x7f\xff\x80', ''].map((runs) => sketch('\x01', runs)),
];
const texts = [
  ...['', '\0', 'a\0b', '\r\n', '\xff', '\xc3\xa9', '\xc3', 'nx', '__proto__', 'constructor', 'toString', '*', '#'],
  ...[44, 45, 64, 65, 127, 128, 255, 256, 4_096, 65_535, 65_536].map((bytes) => 'v'.repeat(bytes)),
  ...sketches,
  ...[0, 1].map((more) => 'v'.repeat(maxValueBytes + more)),
];

const last = 2n ** 64n - 1n;
const ids = [
  ...list(
    `0 0-0 0-1 0-* 5-* ${last} ${last}-${last} ${last}-${last - 1n} 1-${last} ${last}-* ${last + 1n} 1-${last + 1n}`,
  ),
  ...list(`${2n ** 53n + 1n}-${2n ** 53n + 1n} ${2n ** 63n}-0 1- -1 1-1-1 1-1-* x-* 01-01 - + $ > * ( (1-1`),
  '',
];
const scores = list('0 1 2 3 -1 1.5 -2.25 100');
const members = list('a b c d 1 2 10 -3 2.5');
const opened = (words: Words): Words => [...words, ...words.map((word) => `(${word}`)];

export const values: Readonly<Record<Kind, Values>> = {
  // The ordinary keys depend on the group of the command.
  key: {
    ordinary: ['missing'],
    boundary: ['', '\0', '\xff', '\r\n', '__proto__', '{a}', ...internalKeys, ...longKeys],
  },
  text: { ordinary: members, boundary: texts },
  name: { ordinary: list('a a a b'), boundary: texts },
  count: { ordinary: list('1 1 2 3 5 10 100'), boundary: integers },
  integer: { ordinary: list('0 0 1 2 3 5 -1 -1 -2 -5 20'), boundary: integers },
  offset: { ordinary: list('0 1 2 7 8 20'), boundary: [...integers, ...list('#0 #1 #-1 # 1048575 8388607 8388608')] },
  bit: { ordinary: list('0 1'), boundary: integers },
  encoding: {
    ordinary: list('i8 u8 i16 u4 i5'),
    boundary: list('i1 u1 i32 u32 i53 u53 u63 i64 u64 i65 i0 I8 i08 i u-1'),
  },
  database: { ordinary: list('0 0 1 1 2 15'), boundary: [...integers, '16'] },
  ttl: { ordinary: list('50000000 60000000 70000000'), boundary: integers },
  time: { ordinary: list('50000000000000 60000000000000'), boundary: integers },
  // No two of them are so close that the clock decides whether an entry was idle for long enough.
  idle: { ordinary: list('0 0 50000000'), boundary: [...extremes, ...misspelled, '-1', `${2 ** 31}`, `${2 ** 53}`] },
  timeout: { ordinary: ['1'], boundary: [...integers, ...floats] },
  float: { ordinary: scores, boundary: floats },
  scoreBound: { ordinary: opened([...scores, '-inf', '+inf']), boundary: opened([...floats, '(1', '[1']) },
  memberBound: { ordinary: list('- - + + [a (a [c (d'), boundary: ['', '[', '(', '-a', '+a', 'a', '[\0', '(\xff'] },
  id: { ordinary: list('0 1-1 2-1 3-1 3 4-1 5-0 9-9'), boundary: ids },
  idBound: { ordinary: list('- - + + 1-1 2 (2-1 3-1 9'), boundary: opened(ids) },
  longitude: { ordinary: list('13.361389 15.087269 14.2'), boundary: [...list('180 -180 180.0001 0'), ...floats] },
  latitude: {
    ordinary: list('38.115556 37.502669 37.9'),
    boundary: [...list('85.05112878 -85.05112878 90'), ...floats],
  },
  distance: { ordinary: list('1 100 300 5000'), boundary: floats },
  cursor: { ordinary: ['0'], boundary: integers },
  pattern: {
    ordinary: list('* a* ? [a-c] *1 string* hash*->a # nosort'),
    boundary: [
      ...['', '\\', '*\\', '[', '[]', '[^', '[^]', '[a', '[a-', '[c-a]', '[\\', '[a-]', '**', '*->', '*\0', '->*'],
      ...[`${'*a'.repeat(500)}b`, '?'.repeat(1_024), '*'.repeat(1_025), ...internalKeys.map((key) => `${key}*`)],
    ],
  },
  type: { ordinary: list('string list set zset hash stream'), boundary: texts },
  script: {
    ordinary: ['return 1', 'return {KEYS[1], ARGV[1]}', "return redis.call('TYPE', KEYS[1])"],
    boundary: [
      ...list('0/0 1/0 -1/0 2^53 2^63 -2^63 -0.5 tonumber(ARGV[1]) {err=ARGV[1]} {ok=ARGV[1]}').map(
        (one) => `return ${one}`,
      ),
      ...list('0/0 1/0 2^53 2^63 1e308').map((one) => `return redis.call('ZINCRBY', KEYS[1], ${one}, 'a')`),
      ...['', '#!', '#!lua', '#!lua flags=no-writes\nreturn 1', '\x1bLua', 'return ('],
    ],
  },
  function: { ordinary: ['f'], boundary: texts },
  library: {
    ordinary: ["#!lua name=a\nredis.register_function('f', function(keys, args) return {keys[1], args[1]} end)"],
    boundary: ['', '#!lua', '#!lua name=\n', '#!lua name=b\n', '#!lua name=b\nreturn ('],
  },
};

export type Kind =
  | ('key' | 'text' | 'name' | 'count' | 'integer' | 'offset' | 'bit' | 'encoding' | 'database' | 'ttl' | 'time')
  | ('timeout' | 'float' | 'scoreBound' | 'memberBound' | 'id' | 'idBound' | 'longitude' | 'latitude' | 'distance')
  | ('idle' | 'cursor' | 'pattern' | 'type' | 'script' | 'function' | 'library');

/** Long words on which a parser that backtracks needs more than linear time: what precedes the run, its unit, and what follows it. */
export const longShapes: readonly (readonly [before: string, unit: string, after: string])[] = [
  ...['', '0x', '(', '1.', '1e', '1-'].map((before) => [before, '1', 'x'] as const),
  ...['1', '0', ' ', 'a', '*', '[', '\\', '-', '\n', '\xff'].map((unit) => ['', unit, ''] as const),
  ['1.', '0', '1'],
  ['', ' ', 'x'],
  ['[', 'a', ''],
];
