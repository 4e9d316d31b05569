/**
 * The Lua 5.1 prelude code that loads function libraries. It adds `library` to the registry, which runs a library's
 * code and returns a dispatcher for `LuaMachine`. The dispatcher calls the function named by the last argument. Given
 * an empty name, it returns each registered function's name, description and flags.
 *
 * This text is inserted into `prelude.ts` and uses its locals. In particular, `compile` is the original `loadstring`,
 * `try` is the original `pcall`, and `registry` is Lua's registry table.
 *
 * A library's code runs with only a small `redis` table in scope. Once it has loaded, its environment is redirected to
 * the real globals, so that its functions can run commands.
 */
export const functionPrelude: string = `
local flagNames = { ['no-writes'] = true, ['allow-oom'] = true, ['allow-stale'] = true, ['no-cluster'] = true, ['allow-cross-slot-keys'] = true,
  ['allow-key-locking'] = true }
local badName = 'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long'

local function readonly(table, index)
  return setmetatable(table, { __index = index, __newindex = function() error('Attempt to modify a readonly table', 2) end })
end
local function missing(_, name) error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2) end

-- The arguments of redis.register_function, in both of its forms.
local function registration(...)
  local count = select('#', ...)
  local name, callback = ...
  local function refuse(text) error({ err = 'ERR ' .. text }) end
  if count < 1 or count > 2 then refuse('wrong number of arguments to redis.register_function') end
  if count == 2 then
    if type(name) ~= 'string' and type(name) ~= 'number' then refuse('first argument to redis.register_function must be a string') end
    if type(callback) ~= 'function' then refuse('second argument to redis.register_function must be a function') end
    return { name = tostring(name), callback = callback, flags = {} }
  end
  if type(name) ~= 'table' then
    refuse('calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).')
  end
  local found = { flags = {} }
  local function text(field, key, value)
    if type(value) ~= 'string' and type(value) ~= 'number' then refuse(key .. ' argument given to redis.register_function must be a string') end
    found[field] = tostring(value)
  end
  for key, value in pairs(name) do
    if type(key) ~= 'string' then refuse('named argument key given to redis.register_function is not a string') end
    local option = lower(key)
    if option == 'function_name' then text('name', option, value)
    elseif option == 'description' then text('description', option, value)
    elseif option == 'callback' then
      if type(value) ~= 'function' then refuse('callback argument given to redis.register_function must be a function') end
      found.callback = value
    elseif option == 'flags' then
      if type(value) ~= 'table' then refuse('flags argument to redis.register_function must be a table representing function flags') end
      for at = 1, #value do
        local flag = type(value[at]) == 'string' and lower(value[at])
        if not flagNames[flag] then refuse('unknown flag given') end
        found.flags[at] = flag
      end
    else refuse('unknown argument given to redis.register_function') end
  end
  if not found.name then refuse('redis.register_function must get a function name argument') end
  if not found.callback then refuse('redis.register_function must get a callback argument') end
  return found
end

function registry.library(code)
  local callbacks, described, isLoading = {}, {}, true
  -- While a library is loaded, nothing else exists, as in Redis.
  local api = { log = redis.log, REDIS_VERSION = redis.REDIS_VERSION, REDIS_VERSION_NUM = redis.REDIS_VERSION_NUM }
  for _, name in pairs { 'LOG_DEBUG', 'LOG_VERBOSE', 'LOG_NOTICE', 'LOG_WARNING' } do api[name] = redis[name] end
  function api.register_function(...)
    if not isLoading then error({ err = 'ERR redis.register_function can only be called on FUNCTION LOAD command' }) end
    local new = registration(...)
    local id = lower(new.name)
    if not find(new.name, '^[%w_]+$') then error({ err = 'ERR ' .. badName }) end
    if callbacks[id] then error({ err = 'ERR Function already exists in the library' }) end
    callbacks[id] = new.callback
    described[#described + 1] = { new.name, new.description or false, new.flags }
  end
  local globals = readonly({ redis = readonly(api, missing) }, missing)
  local environment = readonly({}, globals)
  local run, fault = compile(code, '@user_function')
  if not run then error({ err = 'ERR Error compiling function: ' .. fault }) end
  setfenv(run, environment)
  local ok, reason = try(run)
  if not ok then
    local text = type(reason) == 'table' and reason.err or 'ERR ' .. tostring(reason)
    error({ err = 'ERR Error registering functions: ' .. tostring(text) })
  end
  isLoading = false
  getmetatable(environment).__index = _G
  return function()
    local keys, args = KEYS, ARGV
    rawset(_G, 'KEYS', nil)
    rawset(_G, 'ARGV', nil)
    local name = args[#args]
    args[#args] = nil
    if name == '' then return described end
    return callbacks[name](keys, args)
  end
end
`;
