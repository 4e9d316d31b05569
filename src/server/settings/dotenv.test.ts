import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDotenv } from './dotenv.ts';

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

test('a heading does not swallow the next assignment, and a quoted value keeps such lines', () => {
  for (const end of ['\n', '\r\n', '\r']) {
    const { variables, warnings } = parseDotenv(['Cache:', 'DCACHE_ID=a', 'TEXT="b', 'c:', 'd=e"'].join(end), '.env');
    assert.deepEqual([variables, warnings], [{ DCACHE_ID: 'a', TEXT: 'b\nc:\nd=e' }, []]);
  }
});

test('a line that mentions a setting takes effect, or causes a warning with its number and without its value', () => {
  const neighbours = [
    '',
    'Cache:',
    'Cache: ',
    'A=',
    'A="b',
    "A='b",
    'A=b"',
    "# it's",
    '"',
    '[cache]',
    'export',
    'A=b\\',
  ];
  const prefixes = ['', 'export ', 'set ', '$env:', 'declare -x ', '- ', 'B=1 ', 'ENV ', '\t'];
  const forms = prefixes.flatMap((prefix) => ['=', ':', ': ', ' = '].map((sign) => `${prefix}DCACHE_SECRET${sign}xyz`));
  for (const before of neighbours)
    for (const after of neighbours)
      for (const form of forms) {
        const text = `${before}\n${form}\n${after}\n`;
        const { variables, warnings } = parseDotenv(text, '.env');
        assert.match(
          warnings.join(),
          variables['DCACHE_SECRET'] === 'xyz' ? /^$/ : /^\.env line 2: DCACHE_SECRET /,
          text,
        );
        assert.doesNotMatch(warnings.join(), /xyz/);
      }
});

test('comments and placeholders may mention a setting', () => {
  assert.deepEqual(parseDotenv(`# DCACHE_ID=a\nA=\${DCACHE_ID:-b} # DCACHE_ID=c\nB=$DCACHE_ID:1`, '.env').warnings, []);
});

test('a placeholder for a later or redefined variable causes a warning', () => {
  for (const first of ['B=1', 'A=1'])
    assert.match(parseDotenv(`${first}\nDCACHE_ID=$A\nA=2`, '.env').warnings.join(), /line 2: .* line 3, but Compose/);
  assert.deepEqual(parseDotenv('A=1\nA=2\nDCACHE_ID=$A$$B\nB=1', '.env').warnings, []);
});

test('a host, a user or a secret that begins like a setting appears in no warning', () => {
  for (const text of ['DCACHE_JOIN=dcache_1:9000', 'DB=postgres://dcache_user:x@db', 'A=dcache_xyz=', 'dcache_xyz'])
    assert.deepEqual(parseDotenv(text, '.env').warnings, [], text);
});

test('a secret in Base64 can be on the line after its name', () => {
  assert.deepEqual(parseDotenv('DCACHE_SECRET:\n  eHl6eg==', '.env').variables, { DCACHE_SECRET: 'eHl6eg==' });
});

test('a dropped setting without the prefix causes a warning too', () => {
  const { warnings } = parseDotenv('PORT:1\nOTHER:2', '.env', (name) => name === 'PORT');
  assert.match(warnings.join('|'), /^\.env line 1: PORT [^|]*$/);
});
