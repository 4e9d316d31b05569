/* Scripts that give integers at the boundaries of 31, 32, 53 and 64 bits to every function of Lua's libraries that takes one. */

const powers = [31, 32, 53, 63, 64].flatMap((bits) => [`2^${bits} - 1`, `2^${bits}`, `2^${bits} + 2`]);
const positive = ['0', '1', '2.7', ...powers, '1700000000000', '1/0'];
const boundaries = [...positive, ...positive.map((one) => `-(${one})`), "'4294967298'"];

/** `n` is the integer. A count whose lowest 32 bits are large would make Redis work for seconds, so those calls use `few`. */
const calls = [
  ...["string.sub('abc', n)", "string.sub('abc', 2, n)", "string.byte('abc', n)", "string.byte('abc', 2, n)"],
  ...["string.find('abc', 'c', n)", "string.find('abc', '', n, true)", "string.match('abc', '.', n)"],
  ...['string.char(n)', "string.rep('a', few)", "string.gsub('aaa', 'a', 'b', n)"],
  ...['%d', '%i', '%u', '%x', '%#X', '%#o', '%+.12d', '%-24d|', '% 024d', '%#024x', '%.0u', '%c', '%.0f', '%s'].map(
    (format) => `string.format('${format}', n)`,
  ),
  ...["select(n, 'a', 'b', 'c')", "unpack({'a', 'b', 'c'}, few)", "unpack({'a', 'b', 'c'}, 1, few)"],
  ...["tonumber('11', n)", 'tostring(n)', "ipairs({})({'a', 'b', 'c'}, n)"],
  ...[
    "table.concat({'a', 'b', 'c'}, '', few)",
    "table.concat({'a', 'b', 'c'}, '', 1, n)",
    "table.remove({'a', 'b', 'c'}, n)",
  ],
  ...[
    "(function(t) table.insert(t, few, 'x') return table.concat(t, '', 1, 3) end)({'a', 'b', 'c'})",
    'table.maxn({[n] = 1})',
  ],
  ...[
    'math.ldexp(1, n)',
    'math.frexp(n)',
    'math.floor(n)',
    'math.random(n)',
    'math.random(-1, n)',
    'math.random(n, 5)',
  ],
  '(function() math.randomseed(n) return math.random(), math.random(1000) end)()',
  ...['tobit', 'bnot', 'bswap', 'tohex'].map((name) => `bit.${name}(n)`),
  ...['band', 'bxor', 'lshift', 'arshift', 'ror'].map((name) => `bit.${name}(-1234567, n)`),
  ...['cjson.encode(n)', 'cjson.new().encode_max_depth(n)', 'cjson.new().encode_sparse_array(false, n)'],
  ...["cjson.decode(string.format('%d', n))", 'cmsgpack.pack(n)', 'cmsgpack.unpack(cmsgpack.pack(n))'],
  ...["cmsgpack.unpack_one('abc', n)", "cmsgpack.unpack_limit('abc', n)", "cmsgpack.unpack_limit('abc', 0, n)"],
  ...['i4', 'I4', '>i8', 'I8', 'i7', 'l', 'L', 'I12'].flatMap((format) => [
    `struct.pack('${format}', n)`,
    `struct.unpack('${format}', struct.pack('${format}', n))`,
  ]),
  "redis.call('ECHO', n)",
];

/** All results as text. Only the fact of an error counts, because its message names the function differently. */
const show = `local function show(ok, ...)
  local all = {...}
  for at = 1, select('#', ...) do all[at] = type(all[at]) == 'number' and string.format('%.17g', all[at]) or tostring(all[at]) end
  return ok and table.concat(all, ' ') or 'error'
end`;

const digits = [31, 32, 53, 63, 64, 65].flatMap((bits) => [
  2n ** BigInt(bits) - 1n,
  2n ** BigInt(bits),
  -(2n ** BigInt(bits)),
]);

export const luaIntegers: readonly (readonly string[])[] = [
  ...calls.flatMap((call) =>
    boundaries.map(
      (n) =>
        `${show} local n = ${n} local few = math.abs(bit.tobit(n % 2^32)) < 9 and n or 1 math.randomseed(1) return show(pcall(function() return ${call} end))`,
    ),
  ),
  ...boundaries.map((n) => `return ${n}`),
  ...[2, 10, 16, 36].flatMap((base) =>
    digits.map((one) => `${show} return show(true, tonumber('${one.toString(base)}', ${base}))`),
  ),
  ...digits.map((one) => `${show} return show(true, tonumber('${one.toString(16).replace(/\w/, '0x$&')}'))`),
  ...['\\207', '\\211'].map((head) => `${show} return show(true, cmsgpack.unpack('${head}' .. ('\\254'):rep(8)))`),
].map((source) => ['EVAL', source, '0']);
