const library = `#!lua name=tools
local function twice(value) return 2 * value end
redis.register_function('double', function(keys, args) return {#keys, twice(args[1]), keys[1]} end)
redis.register_function{function_name='read', callback=function(keys) return redis.call('GET', keys[1]) end,
  flags={'allow-oom', 'no-writes'}, description='Reads a key'}
redis.register_function('write', function(keys, args) return redis.call('SET', keys[1], args[1] or 'x') end)
redis.register_function('boom', function() error('boom') end)
redis.register_function('fault', function() return redis.error_reply('MY fault') end)
redis.register_function('thrown', function() error({err='MY fault'}) end)
redis.register_function('globals', function() return KEYS end)
redis.register_function('assigns', function() left = 1 end)
redis.register_function('registers', function() redis.register_function('x', function() end) end)
redis.register_function('nested', function() return redis.call('FCALL', 'double', 0) end)
redis.register_function('lists', function() return redis.call('FUNCTION', 'LIST') end)
redis.register_function('wrong', function() return redis.call('SET', 'a') end)`;

/** Libraries of functions. `FUNCTION LIST` is only asked for single functions, because Redis returns them in no order. */
export const functions: readonly (readonly string[])[] = [
  ['FUNCTION', 'FLUSH'],
  ['FUNCTION', 'LOAD', library],
  ['FUNCTION', 'LOAD', library],
  ['FUNCTION', 'LOAD', 'REPLACE', library],
  ['SET', 'k', '5'],
  ...[
    ...[
      'FCALL double 1 k 4',
      'FCALL DOUBLE 0 1.5',
      'FCALL read 1 k',
      'FCALL_RO read 1 k',
      'FCALL write 1 k 7',
      'GET k',
    ],
    ...['FCALL_RO write 1 k', 'FCALL nosuch 0', 'FCALL nosuch x', 'FCALL read x', 'FCALL read 2 k', 'FCALL read -1'],
    ...['boom', 'fault', 'thrown', 'globals', 'assigns', 'registers', 'nested', 'lists', 'wrong'].map(
      (name) => `FCALL ${name} 0`,
    ),
    ...['MULTI', 'FCALL write 1 k 8', 'FCALL_RO read 1 k', 'FCALL boom 0', 'FUNCTION STATS', 'EXEC', 'GET k'],
    ...[
      'FUNCTION LIST LIBRARYNAME x*',
      'FUNCTION LIST WITHCODE WITHCODE',
      'FUNCTION LIST LIBRARYNAME',
      'FUNCTION KILL',
    ],
    ...['FUNCTION STATS', 'FUNCTION DELETE nosuch', 'FUNCTION DELETE', 'FUNCTION LOAD', 'FUNCTION LOAD FOO x'],
    ...[
      'FUNCTION FLUSH FOO',
      'FUNCTION FLUSH SYNC x',
      'FUNCTION RESTORE x',
      'FUNCTION RESTORE x FOO',
      'FUNCTION NOSUCH',
    ],
    ...[
      'FUNCTION RESTORE x FLUSH x',
      'FUNCTION DUMP x',
      'FUNCTION STATS x',
      'EVAL return(redis.call("FCALL","a",0)) 0',
    ],
    ...['FLUSHALL', 'FUNCTION STATS', 'FUNCTION DELETE tools', 'FCALL read 1 k', 'FUNCTION LIST', 'FUNCTION STATS'],
  ].map((line) => line.split(' ')),
  ...[
    'x',
    '#!lua\n',
    '#!lua name=a',
    '#!lua name=a b\n',
    '#!lua name=a-b\n',
    '#!js name=a\n',
    '#!lua name=a\nreturn 1',
    '#!lua name=a\nbad script',
    '#!lua name=a\n\nlocal x = string.format("x")',
    '#!lua name=a\n\nlocal x = nil + 1',
    '#!lua name=a\nredis.call("PING")',
    '#!lua name=a\nx = 1',
    '#!lua name=a\nredis.register_function()',
    '#!lua name=a\nredis.register_function("x")',
    '#!lua name=a\nredis.register_function("x", 1)',
    '#!lua name=a\nredis.register_function("x-y", function() end)',
    '#!lua name=a\nredis.register_function{function_name="x"}',
    '#!lua name=a\nredis.register_function{function_name="x", callback=function() end, flags={"none"}}',
    '#!lua name="one"\nredis.register_function{function_name="x", callback=function() end, description="y"}',
  ].map((code) => ['FUNCTION', 'LOAD', code]),
  ['FUNCTION', 'LOAD', '#!lua name=other\nredis.register_function("x", function() end)'],
  ...['FUNCTION LIST', 'FUNCTION LIST WITHCODE LIBRARYNAME O*', 'HELLO 3', 'FUNCTION LIST', 'FUNCTION STATS'].map(
    (line) => line.split(' '),
  ),
  ['MULTI'],
  ['FUNCTION', 'LOAD', '#!lua name=two\nredis.register_function("y", function() return "two" end)'],
  ['FCALL', 'y', '0'],
  ['FLUSHALL'],
  ['FUNCTION', 'DELETE', 'one'],
  ['EXEC'],
  ['FUNCTION', 'LIST'],
  ['FUNCTION', 'FLUSH'],
  ['FUNCTION', 'LIST'],
];
