/**
 * The Lua 5.1 part of the debugger. It is loaded before each run of a debugged script, and returns the function that
 * `LuaMachine`'s hook calls. That function executes requests from `Replay`, each a list of a name and arguments.
 *
 * `ask(name, text)` calls `Replay.callFunction`: `request` fetches the next request, `quote` escapes a string,
 * `breakpoint` pauses before the next line, and `say`, `value`, `debug` and `source` each add a line of output.
 *
 * `redis.debug` and `eval` run again in every replay. They must use the same memory each time, so they ignore `maxlen`
 * and format up to `repeatedBytes` instead.
 */
export const inspector: Uint8Array = Buffer.from(`
local ask, loaded = ...
local getinfo, getlocal, protectedCall = loaded.debug.getinfo, loaded.debug.getlocal, redis.pcall
local loadstring, next, pcall, rawget, select, tonumber, tostring, type, unpack, globals =
  loadstring, next, pcall, rawget, select, tonumber, tostring, type, unpack, _G
local format, gsub, sub, concat = string.format, string.gsub, string.sub, table.concat
local maxDepth, maxLevels, repeatedBytes = 10, 200, 65536

-- A value as text, which ends soon after 'left' bytes.
local function show(value, left)
  local parts = {}
  local function add(text) parts[#parts + 1], left = text, left - #text end
  local function addValue(value, depth)
    local kind = type(value)
    if kind == 'string' then add(ask('quote', sub(value, 1, left > 0 and left or 0)))
    elseif kind == 'nil' or kind == 'boolean' or kind == 'number' then add(tostring(value))
    elseif kind ~= 'table' then add('"' .. gsub(tostring(value), ': ', '@') .. '"')
    elseif depth == maxDepth then add('{...}')
    else
      local count, isList = 0, true
      for key in next, value do
        count = count + 1
        isList = key == count
        if not isList or count > left then break end
      end
      add('{')
      count = 0
      for key, one in next, value do
        if left < 0 then break end
        count = count + 1
        if count > 1 then add('; ') end
        if not isList then add('[') addValue(key, depth + 1) add(']=') end
        addValue(one, depth + 1)
      end
      add('}')
    end
  end
  addValue(value, 0)
  return concat(parts)
end

-- Calls 'each' for the running functions of the script, the innermost first, until it returns true.
local function frames(each)
  for level = 2, maxLevels do
    local frame = getinfo(level, 'Snl')
    if not frame then return false end
    if frame.source == '@user_script' then
      local names, values = {}, {}
      for at = 1, 250 do
        local name, value = getlocal(level, at)
        if not name or name == '(*temporary)' then break end
        names[at], values[at] = name, value
      end
      if each(frame, names, values) then return true end
    end
  end
end

local requests = { redis = protectedCall }

function requests.locals(bytes)
  frames(function(_, names, values)
    for at = 1, #names do ask('value', '<value> ' .. names[at] .. ' = ' .. show(values[at], tonumber(bytes))) end
    if #names == 0 then ask('say', 'No local variables in the current context.') end
    return true
  end)
end

function requests.variable(bytes, name)
  local function tell(value) ask('value', '<value> ' .. show(value, tonumber(bytes))) return true end
  local isLocal = frames(function(_, names, values)
    for at = #names, 1, -1 do
      if names[at] == name then return tell(values[at]) end
    end
  end)
  if isLocal then return end
  if name == 'KEYS' or name == 'ARGV' then tell(rawget(globals, name)) else ask('say', 'No such variable.') end
end

function requests.trace()
  local word = 'In '
  frames(function(frame)
    ask('say', word .. (frame.name or frame.what == 'main' and 'top level' or 'a function without a name') .. ':')
    ask('source', frame.currentline)
    word = 'From '
  end)
end

function requests.eval(code)
  local run, fault = loadstring('return ' .. code, '@ldb_eval')
  if not run then run, fault = loadstring(code, '@ldb_eval') end
  if not run then return ask('say', '<error> ' .. fault) end
  ask('value', '<retval> ' .. show((run()), repeatedBytes))
end

function redis.debug(...)
  local values = { ... }
  for at = 1, select('#', ...) do values[at] = show(values[at], repeatedBytes) end
  if #values > 0 then ask('debug', concat(values, ', ')) end
end

function redis.breakpoint()
  ask('breakpoint')
  return true
end

local function execute(request) requests[request[1]](unpack(request, 2)) end

return function()
  while true do
    local request = ask('request')
    if not request then return end
    local ok, fault = pcall(execute, request)
    if not ok then ask('say', '<error> ' .. (type(fault) == 'string' and fault or show(fault, repeatedBytes))) end
  end
end
`);
