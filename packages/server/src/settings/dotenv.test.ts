import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDotenv } from './dotenv.js';

const { raw } = String;
const warningsOf = (value: string) => parseDotenv(`OTHER=a#b\nDCACHE_ID=${value}\n`, '.env').warnings;

// Both lists were compared with the output of `docker compose config`, version 5.5.1.
const different = [
  ...['a#b', 'a\t#b', '#b', ' #b', "a'#'b", '`a`', '"a"b', '"a" "b"', "'a", '"a'],
  ...[
    raw`"a\"b"`,
    raw`"a\\b"`,
    raw`'a\'b'`,
    raw`"a\tb"`,
    raw`"a\$b"`,
    raw`"C:\bin"`,
    raw`"a\0101"`,
    raw`"a\\"`,
    raw`a\$b`,
  ],
];
const same = [
  ...['a #b', '"a#b"', '"a" #c', '"a"#c', 'a"b"', 'a b ', '""', '"a\nb"', `'a"b'`],
  ...[raw`a\\b`, raw`a\"b`, raw`'a\\b'`, raw`"a\nb"`, raw`a\nb`, raw`"C:\data\x"`, raw`'a\"b'`, raw`"a\'b"`],
];

test('a setting that Compose reads differently causes one warning with its line', () => {
  for (const value of different) assert.match(warningsOf(value).join('|'), /^\.env line 2: [^|]*Compose[^|]*$/, value);
  for (const value of same) assert.deepEqual(warningsOf(value), [], value);
});

test('a variable of another program causes a warning only if a setting uses it', () => {
  assert.match(warningsOf('$OTHER').join(), /^\.env line 1: #/);
  assert.equal(parseDotenv('A=a#b\nB=$A\nDCACHE_ID=$B', '.env').warnings.length, 1);
});
