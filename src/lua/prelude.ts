import { functionPrelude } from './function-prelude.ts';
import { structLibrary } from './libraries/struct.ts';

/** What scripts see as `redis.REDIS_VERSION` and `redis.REDIS_VERSION_NUM`. */
export interface RedisVersion {
  readonly version: string;
  readonly versionNumber: number;
}

/**
 * The Lua 5.1 code that sets up the script environment beyond the standard libraries. `machine.ts` provides its `host`
 * table. The prelude returns the error handler.
 *
 * - `ask(name, ...)` calls `LuaHost.callFunction`.
 * - `single(field, convert)` creates a function that wraps a string in a one-field table, such as `{ ok = text }`.
 * - `isBytecode` looks for the escape character (27) that starts precompiled code.
 * - `fraction - fraction == 0` tests whether a number is finite.
 * - `explain` searches the call stack for the innermost frame in the user's code. `=redis` names the prelude itself.
 * - Standard functions are copied to locals, because the globals are removed here or can be replaced by a script. The
 *   inserted `structLibrary` and `functionPrelude` use these locals too.
 */
export const prelude = ({ version, versionNumber }: RedisVersion): string => String.raw`
local call, protectedCall, ask, getinfo = host.call, host.pcall, host.ask, debug.getinfo
local error, select, type, tonumber, tostring, unpack, pairs = error, select, type, tonumber, tostring, unpack, pairs
local setfenv, setmetatable, getmetatable, rawset, registry = setfenv, setmetatable, getmetatable, rawset, debug.getregistry()
local byte, gsub, find, lower, concat, floor, huge =
  string.byte, string.gsub, string.find, string.lower, table.concat, math.floor, math.huge

-- Remove everything that could escape the sandbox or run handcrafted bytecode.
for _, name in pairs { 'host', 'debug', 'dofile', 'loadfile', 'print', 'getfenv', 'setfenv', 'newproxy' } do _G[name] = nil end
string.dump = nil

local function isBytecode(text) return type(text) == 'string' and byte(text) == 27 end
local compile, compileParts = loadstring, load
function loadstring(text, ...)
  if isBytecode(text) then return nil, 'bytecode is not allowed' end
  return compile(text, ...)
end
function load(next, ...)
  local parts = {}
  for part in next do
    if part == '' then break end
    parts[#parts + 1] = part
  end
  return loadstring(concat(parts), ...)
end

-- This C library leaves the exponent of NaN and the infinities undefined.
local split = math.frexp
function math.frexp(number)
  local fraction, exponent = split(number)
  return fraction, fraction - fraction == 0 and exponent or 0
end

function collectgarbage(what) return what == 'count' and gcinfo() or 0 end

os = { clock = function() return ask('clock') end }

local function single(field, convert)
  return function(...)
    local text = ...
    if select('#', ...) ~= 1 or type(text) ~= 'string' then return { err = 'ERR wrong number or type of arguments' } end
    return { [field] = convert(text) }
  end
end

-- With RESP3, a missing value is nil instead of false.
local function withoutNull(value)
  if value == registry.null then return nil end
  if type(value) == 'table' then
    for key, one in pairs(value) do value[key] = withoutNull(one) end
  end
  return value
end

redis = {
  REDIS_VERSION = '${version}', REDIS_VERSION_NUM = ${versionNumber},
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
  pcall = protectedCall,
  call = call,
  status_reply = single('ok', function(text) return text end),
  error_reply = single('err', function(text)
    text = gsub(gsub(gsub(text, '^-', ''), '^[\r\n]+', ''), '[\r\n]+$', '')
    return find(text, ' ', 1, true) and text or 'ERR ' .. text
  end),
  sha1hex = function(...)
    if select('#', ...) ~= 1 then error('wrong number of arguments', 0) end
    return ask('sha1', tostring((...)))
  end,
  log = function(level, ...)
    if select('#', ...) == 0 then error('redis.log() requires two arguments or more.', 0) end
    level = tonumber(level)
    if not level then error('First argument must be a number (log level).', 0) end
    if not (level > -1 and level < 4) then error('Invalid log level.', 0) end
    level = level < 0 and 0 or floor(level)
    local words = { ... }
    for at = 1, select('#', ...) do words[at] = tostring(words[at]) end
    ask('log', tostring(level), concat(words, ' '))
  end,
  setresp = function(version)
    if version ~= 2 and version ~= 3 then error('RESP version must be 2 or 3.', 0) end
    ask('setresp', tostring(version))
    redis.call = version == 2 and call or function(...) return withoutNull(call(...)) end
    redis.pcall = version == 2 and protectedCall or function(...) return withoutNull(protectedCall(...)) end
  end,
  acl_check_cmd = function(...)
    local found = ask('acl', ...)
    return type(found) == 'table' and error(found) or found == 1
  end,
  set_repl = function() end,
  replicate_commands = function() return true end,
  breakpoint = function() return false end,
  debug = function() end,
}

${structLibrary}
-- A script that catches an error receives a string, as in Redis.
local function caught(ok, ...)
  local fault = ...
  if not ok and type(fault) == 'table' and fault.err then return false, fault.err end
  return ok, ...
end
local try = pcall
function pcall(...) return caught(try(...)) end
${functionPrelude}
-- The error handler. Returns the source location, a newline and the message.
local function explain(fault)
  if type(fault) ~= 'table' then fault = { err = 'ERR ' .. tostring(fault) } end
  local text = tostring(fault.err or 'ERR unknown error')
  for level = 2, 50 do
    local at = getinfo(level, 'Sl')
    if not at then break end
    if at.what ~= 'C' and at.what ~= 'tail' and at.source ~= '=redis' then return gsub(at.source, '\n', ' ') .. ':' .. at.currentline .. '\n' .. text end
  end
  return '@user_script:1\n' .. text
end

setmetatable(_G, {
  __index = function(_, name) error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2) end,
  __newindex = function() error('Attempt to modify a readonly table', 2) end,
})

return explain
`;
