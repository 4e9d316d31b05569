import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromLatin1 } from '#base';
import { crc64 } from './crc64.ts';
import { readDump } from './dump.ts';
import { RdbFileReader } from './file-reader.ts';
import { encodeListpack } from './packed-lists.ts';
import { PayloadError } from './payload-reader.ts';
import { sealed, timeBytes } from './payload-writer.ts';

// The files are built from the descriptions of the formats. Each character of a text is one byte.
const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1');
const string = (text: string): string => String.fromCharCode(text.length) + text;
const time = (ms: number): string => fromLatin1(timeBytes(ms));
const listpack = (...all: (string | bigint)[]): string =>
  string(fromLatin1(encodeListpack(all.map((one) => (typeof one === 'string' ? bytesOf(one) : one)))));
const ziplist = (...all: string[]): string => string(`${'\0'.repeat(10)}${all.map((one) => `\0${one}`).join('')}\xff`);

function fileOf(header: string, records: string): Buffer {
  const file = bytesOf(`${header}${records}\xff${'\0'.repeat(8)}`);
  file.writeBigUInt64LE(crc64(file.subarray(0, -8)), file.length - 8);
  return file;
}

/** One line for each key, library and note. */
function read(file: Buffer, chunkBytes = file.length): string[] {
  const lines: string[] = [];
  let words: string[] = [];
  const reader = new RdbFileReader({
    begin: ({ database, key, expiresAtMs }) => {
      words = [`${database} ${fromLatin1(key)} ${expiresAtMs}:`];
    },
    add: (part) => {
      if ('value' in part) words.push(fromLatin1(part.value));
      else if ('foreign' in part) words.push(part.foreign);
      else if ('items' in part)
        words.push(
          ...part.items.map(({ member, value, score }) => [fromLatin1(member), fromLatin1(value), score].join('|')),
        );
    },
    end: () => lines.push(words.join(' ')),
    library: (code) => lines.push(`library ${fromLatin1(code)}`),
    leaveOut: (text) => lines.push(text),
  });
  for (let at = 0; at < file.length; at += chunkBytes) reader.push(file.subarray(at, at + chunkBytes));
  reader.finish();
  return lines;
}

/** The id of the type "AAAAAAAAB", and a field of each kind. */
const moduleData = `\x81\0\0\0\0\0\0\x04\0\x01\x05\x02\x05\x03abcd\x04abcdefgh\x05${string('x')}\0`;

const samples: Readonly<Record<string, readonly [Buffer, readonly string[]]>> = {
  'Redis 2.4, which has no checksum': [
    bytesOf(`REDIS0002\xfd\x10\0\0\0\x09${string('h')}${string('\x01\x01f\x01\x02v??\xff')}\xff`),
    ['0 h 16000: f|v|0'],
  ],
  'Redis 2.6 to 6.2': [
    fileOf(
      'REDIS0006',
      [
        `\xfe\x03\xfc${time(5_000)}\xf8\x07\xf9\x01\0${string('n')}\xc1\x39\x30`,
        `\0${string('lzf')}\xc3\x05\x0a\0a\xe0\0\0`,
        `\x01${string('l')}\x02${string('a')}\xc0\xfe`,
        `\x03${string('z')}\x02${string('a')}${string('1.5')}${string('b')}\xff`,
        `\x0a${string('zl')}${ziplist('\x01a', '\xf3', '\xc0\0\x80')}`,
        `\x0b${string('is')}${string('\x02\0\0\0\x01\0\0\0\xff\xff')}`,
        `\x0c${string('zz')}${ziplist('\x01m', '\x03inf')}`,
        `\x0d${string('zh')}${ziplist('\x01f', '\x01v')}`,
        `\x0e${string('ql')}\x02${ziplist('\x01a')}${ziplist('\x01b')}`,
      ].join(''),
    ),
    [
      ...['3 n 5000: 12345', '3 lzf 0: aaaaaaaaaa', '3 l 0: a|a|0 -2|-2|0', '3 z 0: a||1.5 b||-Infinity'],
      ...['3 zl 0: a|a|0 2|2|0 -32768|-32768|0', '3 is 0: -1||0', '3 zz 0: m||Infinity', '3 zh 0: f|v|0'],
      '3 ql 0: a|a|0 b|b|0',
    ],
  ],
  'Redis 7.4 and 8': [
    fileOf(
      'REDIS0015',
      [
        `\xfa${string('a')}\xc0\x01\xf5${string('code')}\xf7${moduleData}\xfb\x01\x01\xf4\x01\x01\x01`,
        `\x16${string('preview')}\x01\x09${string('f')}${string('v')}`,
        `\x18${string('t')}${time(100)}\x02\x03${string('f')}${string('v')}\0${string('g')}${string('w')}`,
        `\x19${string('p')}${time(7)}${listpack('f', 'v', 7n, 'g', 'w', 0n)}`,
        `\x07${string('m')}${moduleData}`,
        `\x1c${string('a')}\x01\x01\x05\x03\x01${time(1)}`,
        `\xf2\x05\x02${string('f')}${string('g')}`,
        `\x1e${string('r')}${listpack(5n, 'v', 'w')}`,
        `\xf3\x01name\x02\x05\0\x20${string('s')}\x05${string('x')}${string('y')}`,
        `\x1d${string('o')}\0${listpack('k')}${listpack(9n, 'v')}`,
        `\x1f${string('q')}\x01\x01${string('k')}${string('v')}`,
      ].join(''),
    ),
    [
      ...['library code', 'auxiliary data of module type AAAAAAAAB, such as indexes, is not imported'],
      ...['0 preview 0: f|v|9', '0 t 0: f|v|102 g|w|0', '0 p 0: f|v|7 g|w|0'],
      ...['0 m 0: a value of the module type AAAAAAAAB', '0 a 0: an array', '0 r 0: f|v|0 g|w|0'],
      ...['key metadata from modules is not imported', '0 s 0: f|x|0 g|y|0', '0 o 0: k|v|0', '0 q 0: k|v|0'],
    ],
  ],
  'Valkey 9': [
    fileOf('VALKEY080', `\x16${string('h')}\x02\x01f\x01v${time(9)}\x01g\x01w${'\xff'.repeat(8)}`),
    ['0 h 0: f|v|9 g|w|0'],
  ],
};

for (const [name, [file, lines]] of Object.entries(samples)) {
  test(`a file of ${name} has the same content in chunks of any size`, () => {
    for (const size of [file.length, 1, 2, 7, 64]) assert.deepEqual(read(file, size), lines);
  });

  test(`a file of ${name} is refused if it is cut anywhere`, () => {
    for (let length = 0; length < file.length; length++)
      assert.throws(() => read(file.subarray(0, length), 5), PayloadError, String(length));
  });
}

test('a file with any changed byte is refused', () => {
  const [file] = samples['Redis 7.4 and 8']!;
  for (let at = 9; at < file.length; at++)
    for (const bit of [1, 0x80]) {
      const damaged = Buffer.from(file);
      damaged[at]! ^= bit;
      assert.throws(() => read(damaged, 16), PayloadError, String(at));
    }
});

test('the error tells what a file is', () => {
  const empty = fileOf('REDIS0011', '');
  assert.deepEqual(read(Buffer.concat([empty, bytesOf('a'.repeat(40))]), 3), []);
  assert.throws(() => read(Buffer.concat([empty, bytesOf('*2\r\n$6\r\nSELECT\r\n')])), /append-only file/);
  assert.throws(() => read(bytesOf('*2\r\n$6\r\nSELECT\r\n')), /not an RDB file/);
  assert.throws(() => read(fileOf('REDIS0099', `\x63${string('k')}`)), /type 99 is not supported/);
  assert.throws(() => read(fileOf('VALKEY080', '\xf3')), /slot migration/);
  assert.throws(() => read(fileOf('REDIS0011', `\0${string('k')}\x80\xff\xff\xff\xff`)), /larger than 1 GiB/);
});

test('a payload of any version is read by its type', () => {
  for (const version of [1, 6, 11, 14, 80, 255]) {
    const dumped = readDump(sealed([bytesOf(`\0${string('v')}`)], version));
    assert.ok(dumped && 'value' in dumped && fromLatin1(dumped.value) === 'v');
  }
  assert.throws(() => readDump(sealed([bytesOf(`\x07${moduleData}`)])), /module type AAAAAAAAB is not supported/);
});
