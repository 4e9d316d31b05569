import { SeededRandom } from '#base';

const numbers = [
  ...[7, 8, 15, 16, 31, 32, 53].flatMap((power) => [`2^${power}`, `2^${power}-1`, `-2^${power}`, `-2^${power}-1`]),
  ...[
    '0',
    '-32',
    '-33',
    '0.5',
    '0.1',
    '-1.5e300',
    '1e14',
    '1e14-1',
    '1e15',
    '1e17',
    '123456789012345678',
    '2^63',
    '1e-7',
  ],
];
const strings = [
  ...[0, 31, 32, 255, 256, 65_536].map((length) => `('x'):rep(${length})`),
  ...[String.raw`'a"b\\/\b\f\n\r\t\0\1\31\127\128\255'`, "'é'"],
];
/** Texts that `tonumber` may or may not accept. */
const numerals = [
  ...['', '-', '0', '-0', '007', '-12', '+12', ' 12 ', '12a', '1e3', '0x1f', '1.', '9007199254740993'],
  ...['999999999999999999', '9999999999999999999', '18446744073709551617', '--1'],
];

/** Scripts that convert values with the libraries of Lua. A map has one key, because the order of several is not defined. */
function make(random: SeededRandom): readonly string[] {
  const pick = (all: readonly string[]): string => all[random.below(all.length)]!;
  const value = (depth: number): string => {
    const kind = random.below(depth === 0 ? 3 : 6);
    if (kind < 3) return pick([numbers, strings, ['true', 'false', 'cjson.null', '{}']][kind]!);
    if (kind === 3) return `{[${pick(["'name'", '2', '0', '-1', '1.5', '20', 'true'])}] = ${value(depth - 1)}}`;
    const length = Number(pick(depth > 1 ? ['1', '3'] : ['1', '15', '16']));
    return `{${Array.from({ length }, () => value(depth - 1)).join(', ')}}`;
  };
  // Redis does not know the binary strings of MessagePack, which begin with 196 to 198.
  const known = Array.from({ length: 64 }, (_, at) => (at < 32 ? at : 160 + at)).filter(
    (one) => one < 196 || one > 198,
  );
  const bytes = (): string => Array.from({ length: random.below(12) }, () => `\\${pick(known.map(String))}`).join('');
  const operations = ['band', 'bor', 'bxor', 'lshift', 'rshift', 'arshift', 'rol', 'ror', 'bnot', 'bswap', 'tohex'];
  const small = numbers.filter((one) => !/53|63|e1[57]|e300|1234/.test(one));
  return Array.from({ length: 150 }, () => [
    `return {pcall(cjson.encode, ${value(3)})}`,
    `return cmsgpack.pack(${value(3)})`,
    `return cmsgpack.pack(cmsgpack.unpack(cmsgpack.pack(${value(3)}, ${value(1)})))`,
    `local ok, next, value = pcall(cmsgpack.unpack_one, '${bytes()}') return {ok, next, type(value)}`,
    `return bit.${pick(operations)}(${pick(small)}, ${random.below(80) - 40})`,
  ]).flat();
}

export const luaValues: readonly (readonly string[])[] = [
  ...make(new SeededRandom(1)),
  ...numbers.map((one) => `return {tostring(${one}), 'a' .. ${one}, redis.call('ECHO', ${one})}`),
  ...numerals.map((one) => `return string.format('%.17g', tonumber('${one}') or 0.25)`),
  "return {('ab'):rep('3'), string.rep(12, 2), ('a'):rep(-1), ('a'):rep(2.5), (''):rep('9')}",
  "return {string.find(12345, 34), string.match(1.5, '%d+$'), (string.gsub(('1'):rep(20), 1111, 2))}",
  "return {pcall(string.rep), pcall(string.rep, 'a'), pcall(string.rep, {}, 1), (pcall(string.find, nil, 'a'))}",
  "local ok, a, b = pcall(cjson.decode, 12) return {ok, a, b, redis.sha1hex(12), loadstring('return 1')()}",
  'return cjson.encode(function() end)',
  ...[
    ...[
      '',
      ' ',
      '{',
      '[',
      '[1',
      '[1,]',
      '[1 2]',
      '[,',
      '{1:2}',
      '{"a"}',
      '{"a":}',
      '{"a":1,}',
      '{"a":1]',
      '1 "a"',
      '[] x',
    ],
    ...[
      'tru',
      'true false',
      'nul',
      '"a',
      '"\\x"',
      '"\\u12"',
      '"\\ud83d"',
      '"\\ude00"',
      '"\\ud83d\\u0041"',
      '-',
      '1e',
      '.5',
    ],
    ...[
      '+1',
      '01',
      '0x1f',
      '-0',
      '1.5e3',
      '[1,-2,3e2]',
      '12345678901234567890',
      '"a\tb"',
      '{"a":1,"a":2}',
      ' [ { } , [ ] ] ',
    ],
    ...[
      '"\\u0041\\u00e9\\u20ac\\ud83d\\ude00\\u0000"',
      '"a\\"\\\\\\/\\b\\f\\n\\r\\tz"',
      '{"b":1,"a":[null,true],"c":{"d":""}}',
    ],
  ].flatMap((text) =>
    [true, false].map(
      (takesInvalid) => `local json = cjson.new() json.decode_invalid_numbers(${takesInvalid})
        local ok, value = pcall(json.decode, [==[${text}]==]) return ok and json.encode(value) or value`,
    ),
  ),
  "return {tostring(cjson.decode('-inf')), tostring(cjson.decode('Infinity'))}",
  `local json = cjson.new() json.encode_number_precision(3) json.decode_max_depth(1)
    return {json.encode(1.2345), cjson.encode(1.2345), json.null == cjson.null, cjson.decode('[[1]]'), pcall(json.decode, '[[1]]')}`,
  "return {string.find(('a'):rep(5000) .. ' b c d', '^(%a+)%s+(%a+)%s+(%a+)%s+(%a+)$')}",
  // Redis keeps the settings for later scripts.
  ...['', 'true', "'on', 3, 0", 'false, 0', 'nil, nil, 20'].map(
    (settings) => `local set = {cjson.encode_sparse_array(${settings})}
      local all = {set, {pcall(cjson.encode, {[20] = 1})}, {pcall(cjson.encode, {[4] = 1})}}
      cjson.encode_sparse_array(false, 2, 10) return all`,
  ),
  ...['true', "'on'", "'off'", "'null'"].map(
    (
      setting,
    ) => `local all = {cjson.encode_invalid_numbers(${setting}), (select(2, pcall(cjson.encode, {1 / 0}))):sub(1, 9)}
      cjson.encode_invalid_numbers(false) return all`,
  ),
  "return cmsgpack.unpack('\\221\\255\\255\\255\\255')",
  "return bit.band('x')",
  ...["'set', 'k', 1", "'GET', 'k'", "'none'", '', "'get', {}"].map(
    (args) => `return tostring(redis.acl_check_cmd(${args}))`,
  ),
].map((script) => ['EVAL', script, '0']);
