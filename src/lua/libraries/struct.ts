/**
 * Redis's `struct` library, implemented in Lua 5.1. This text is inserted into `prelude.ts`, which defines the locals
 * `byte`, `concat`, `find`, `floor` and `huge`.
 *
 * A format string (`form`) consists of these options:
 * - `<` and `>` select little-endian or big-endian order, and `!n` sets the maximum alignment (`max` in `parse`).
 * - `b`, `h`, `l` and `in` are signed integers of 1, 2, 8 and n bytes. Their uppercase forms and `T` are unsigned.
 * - `f` and `d` are floats of 4 and 8 bytes, `x` is a padding byte, and `s` is a NUL-terminated string.
 * - `cn` is a string of n bytes. `c0` packs a whole string, and unpacks as many bytes as the previous value says.
 *
 * In the float conversions, `max` is the all-ones exponent of infinity and NaN, `digits` is the mantissa, and `low` is
 * the number of mantissa bits in the highest two bytes. The mantissa is rounded to nearest, with ties to even.
 * Those two bytes are converted separately from the rest, because a Lua number cannot hold 64 bits exactly.
 */
export const structLibrary: string = String.raw`
local char, sub, reverse, frexp, ldexp = string.char, string.sub, string.reverse, math.frexp, math.ldexp

-- Little-endian integers. They have 64 bits, as in C on x86, and further bytes are zero.
local function integerBytes(value, size)
  local bytes = {}
  value = value < 0 and -floor(-value) or floor(value)
  if value >= 2 ^ 64 then value = 0 elseif value < -2 ^ 63 or value ~= value then value = -2 ^ 63 end
  for at = 1, size do bytes[at], value = char(at > 8 and 0 or value % 256), floor(value / 256) end
  return concat(bytes)
end
local function integerFrom(bytes, isSigned)
  -- Two halves, so that the result is rounded once.
  local size, high, low = math.min(#bytes, 8), 0, 0
  for at = size, 5, -1 do high = high * 256 + byte(bytes, at) end
  for at = math.min(size, 4), 1, -1 do low = low * 256 + byte(bytes, at) end
  if isSigned and size > 0 and byte(bytes, size) > 127 then high = high - 2 ^ (8 * size - 32) end
  return high * 2 ^ 32 + low
end

-- Little-endian IEEE 754 floats. 'fraction' is the number of mantissa bits.
local function floatBytes(value, size, fraction)
  local max = 2 ^ (size * 8 - 1 - fraction) - 1
  local bias = (max - 1) / 2
  local sign = (value < 0 or 1 / value < 0) and 1 or 0
  local exponent, digits = 0, 0
  if value ~= value then exponent, digits = max, 2 ^ (fraction - 1)
  elseif value == huge or value == -huge then exponent = max
  elseif value ~= 0 then
    local part, power = frexp(math.abs(value))
    exponent = power - 1 + bias
    if exponent > 0 then digits = (part * 2 - 1) * 2 ^ fraction
    else exponent, digits = 0, ldexp(part, power + bias - 1 + fraction) end
    local whole = floor(digits)
    local rest = digits - whole
    digits = (rest > 0.5 or (rest == 0.5 and whole % 2 == 1)) and whole + 1 or whole
    if digits == 2 ^ fraction then exponent, digits = exponent + 1, 0 end
    if exponent >= max then exponent, digits = max, 0 end
  end
  -- The highest two bytes have the sign and the exponent. The others would lose bits in one number.
  local low = fraction - (size * 8 - 16)
  local top = sign * 32768 + exponent * 2 ^ low + floor(digits / 2 ^ (fraction - low))
  return integerBytes(digits % 2 ^ (fraction - low), size - 2) .. integerBytes(top, 2)
end
local function floatFrom(bytes, fraction)
  local size = #bytes
  local max = 2 ^ (size * 8 - 1 - fraction) - 1
  local low = fraction - (size * 8 - 16)
  local top = integerFrom(sub(bytes, -2))
  local sign = top >= 32768 and -1 or 1
  local exponent = floor(top % 32768 / 2 ^ low)
  local digits = top % 2 ^ low * 2 ^ (fraction - low) + integerFrom(sub(bytes, 1, -3))
  if exponent == max then return digits == 0 and sign * huge or 0 / 0 end
  if exponent == 0 then return sign * ldexp(digits, 2 - (max + 1) / 2 - fraction) end
  return sign * ldexp(1 + digits / 2 ^ fraction, exponent - (max - 1) / 2)
end

do -- struct
  local sizes = { b = 1, B = 1, h = 2, H = 2, l = 8, L = 8, T = 8, f = 4, d = 8 }
  -- Calls 'each' with the kind, the size, the padding before it and the byte order of each item.
  local function parse(form, position, each)
    local at, isLittle, max = 1, true, 1
    local function number(default)
      local digits = string.match(form, '^%d+', at)
      if not digits then return default end
      at = at + #digits
      return tonumber(digits)
    end
    while at <= #form do
      local kind = sub(form, at, at)
      at = at + 1
      if kind == '<' then isLittle = true
      elseif kind == '>' then isLittle = false
      elseif kind == '!' then
        max = number(8)
        if max == 0 or max % 1 ~= 0 or 2 ^ select(2, frexp(max)) / 2 ~= max then error('alignment is not a power of 2', 3) end
      elseif kind ~= ' ' then
        local size = sizes[kind]
        if kind == 'i' or kind == 'I' then
          size = number(4)
          if size > 32 then error('integral size ' .. size .. ' is larger than limit of 32', 3) end
        elseif kind == 'c' then size = number(1)
        elseif kind == 'x' then size = 1
        elseif kind == 's' then size = 0
        elseif not size then error("invalid format option '" .. kind .. "'", 3) end
        local align = (kind == 'c' or kind == 'x' or kind == 's') and 1 or math.min(size, max)
        local padding = align > 1 and (align - position % align) % align or 0
        position = position + padding + each(kind, size, padding, isLittle)
      end
    end
    return position
  end
  local function ordered(bytes, isLittle) return isLittle and bytes or reverse(bytes) end
  struct = {
    pack = function(form, ...)
      local args, at, out = { ... }, 0, {}
      local function take(kind)
        at = at + 1
        local value = args[at]
        if kind == 'number' then value = tonumber(value) elseif type(value) == 'number' then value = tostring(value) end
        if type(value) ~= kind then
          error('bad argument #' .. at + 1 .. " to 'pack' (" .. kind .. ' expected, got ' .. (args[at] == nil and 'no value' or type(args[at])) .. ')', 0)
        end
        return value
      end
      parse(form, 0, function(kind, size, padding, isLittle)
        local bytes
        if kind == 'x' then bytes = '\0'
        elseif kind == 's' then bytes = take('string') .. '\0'
        elseif kind == 'c' then
          local text = take('string')
          if size == 0 then size = #text end
          if #text < size then error('bad argument #' .. at + 1 .. " to 'pack' (string too short)", 0) end
          bytes = sub(text, 1, size)
        elseif kind == 'f' or kind == 'd' then bytes = ordered(floatBytes(take('number'), size, kind == 'f' and 23 or 52), isLittle)
        else bytes = ordered(integerBytes(take('number'), size), isLittle) end
        out[#out + 1] = string.rep('\0', padding) .. bytes
        return #bytes
      end)
      return concat(out)
    end,
    unpack = function(form, text, from)
      local position, values, count = (from or 1) - 1, {}, 0
      if position < 0 then error("bad argument #3 to 'unpack' (offset must be 1 or greater)", 0) end
      local function short() error("bad argument #2 to 'unpack' (data string too short)", 0) end
      local last = parse(form, position, function(kind, size, padding, isLittle)
        position = position + padding
        if position + size > #text then short() end
        local value
        if kind == 's' then
          local stop = find(text, '\0', position + 1, true)
          if not stop then error('unfinished string in data', 0) end
          value, size = sub(text, position + 1, stop - 1), stop - position
        elseif kind == 'c' then
          if size == 0 then
            size = values[count]
            if type(size) ~= 'number' then error("format 'c0' needs a previous size", 0) end
            count = count - 1
            if position + size > #text then short() end
          end
          value = sub(text, position + 1, position + size)
        elseif kind ~= 'x' then
          local bytes = ordered(sub(text, position + 1, position + size), isLittle)
          if kind == 'f' or kind == 'd' then value = floatFrom(bytes, kind == 'f' and 23 or 52)
          else value = integerFrom(bytes, find(kind, '%l')) end
        end
        if kind ~= 'x' then count = count + 1 values[count] = value end
        position = position + size
        return size
      end)
      values[count + 1] = last + 1
      return unpack(values, 1, count + 1)
    end,
    size = function(form)
      return parse(form, 0, function(kind, size, padding)
        if kind == 's' or (kind == 'c' and size == 0) then error("bad argument #1 to 'size' (variable-size format in 'size')", 0) end
        return size
      end)
    end,
  }
end
`;
