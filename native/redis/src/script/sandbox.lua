-- Turns a new Lua state into a sandbox, and returns its global variables. Scripts see those, and the libraries, only
-- through read-only views, so one script cannot leave anything for the next.
--
-- The functions here must use no global variable, and must not pass a hidden table to a script.

local internal = ...
local is_aborted, recover, search = internal.is_aborted, internal.recover, internal.search
local error, next, select, tonumber, type = error, next, select, tonumber, type
local getmetatable, rawget, rawset, setmetatable = getmetatable, rawget, rawset, setmetatable
local concat, sub = table.concat, string.sub

local globals = {}
for _, name in ipairs({
  "_VERSION", "assert", "error", "gcinfo", "getfenv", "getmetatable", "ipairs", "next", "pairs", "rawequal", "select",
  "tonumber", "tostring", "type", "bit", "cjson", "coroutine", "math", "redis", "string", "table",
}) do
  globals[name] = _G[name]
end
string.dump = nil

-- Errors. Once a limit is exceeded, every call raises an error, so catching it does not help.

local pcall, xpcall, create, resume = pcall, xpcall, coroutine.create, coroutine.resume

local function recovered(ok, ...)
  if ok then return true, ... end
  return false, recover((...))
end

-- Like Redis's, this `pcall` returns an error response as a string.
local function flattened(ok, ...)
  if ok then return true, ... end
  local caught = recover((...))
  return false, type(caught) == "table" and type(caught.err) == "string" and caught.err or caught
end

local function raised(ok, ...)
  if ok then return ... end
  error((...), 0)
end

function globals.pcall(...) return flattened(pcall(...)) end

function globals.xpcall(body, handler)
  return recovered(xpcall(body, function(caught)
    -- Lua suspends its hooks while it handles an error of a hook, so nothing could stop the handler.
    if is_aborted() then return caught end
    return handler(recover(caught))
  end))
end

function coroutine.resume(...) return recovered(resume(...)) end

function coroutine.wrap(body)
  local thread = create(body)
  return function(...) return raised(resume(thread, ...)) end
end

-- Loading code.

local loadstring = internal.loadstring
globals.loadstring = loadstring

-- Lua's parser can use freed memory if a reader function runs the garbage collector (CVE-2025-49844).
function globals.load(reader, name)
  local pieces = {}
  for piece in reader do
    if piece == "" then break end
    pieces[#pieces + 1] = piece
  end
  return loadstring(concat(pieces), name or "=(load)")
end

-- The settings of the state.

local collectgarbage, setfenv, mark_modified = collectgarbage, setfenv, internal.mark_modified
local ignored_options = { stop = 0, restart = 0, setpause = 200, setstepmul = 200 }

function globals.collectgarbage(option, ...) return ignored_options[option] or collectgarbage(option, ...) end

function globals.setfenv(target, environment)
  mark_modified()
  local level = tonumber(target)
  return (setfenv(level and level >= 1 and level + 1 or target, environment))
end

-- Read-only views.

local viewed = {}

local function reject_write() error("Attempt to modify a readonly table", 2) end

local function check_writable(target)
  if viewed[target] then error("Attempt to modify a readonly table", 3) end
end

local function read_only(view, hidden, metatable)
  viewed[view] = hidden
  return setmetatable(view, { __index = hidden, __newindex = reject_write, __metatable = metatable or view })
end

function globals.rawget(target, key) return rawget(viewed[target] or target, key) end

function globals.rawset(target, ...)
  check_writable(target)
  return rawset(target, ...)
end

function globals.setmetatable(target, ...)
  check_writable(target)
  return setmetatable(target, ...)
end

-- Tables. No hook interrupts a loop in C, and a table with a few elements can have a length of billions.

local insert, remove, sort, unpack = table.insert, table.remove, table.sort, unpack
local INDEX_MAX = 2 ^ 31 - 1

-- Converts an argument to an index. In C, a larger one would overflow.
local function index(value, position, name)
  local number = tonumber(value)
  if not number or not (number >= -INDEX_MAX and number <= INDEX_MAX) then
    local reason = number and "index out of range" or "number expected, got " .. type(value)
    error("bad argument #" .. position .. " to '" .. name .. "' (" .. reason .. ")", 3)
  end
  return number - number % (number < 0 and -1 or 1)
end

-- Moves each element from `first` to `last` one place against the direction of `step`.
local function shift(list, first, last, step)
  if getmetatable(list) == nil then
    for at = first, last, step do list[at - step] = list[at] end
  else
    for at = first, last, step do rawset(list, at - step, rawget(list, at)) end
  end
end

function table.insert(list, ...)
  check_writable(list)
  if select("#", ...) ~= 2 or type(list) ~= "table" then return insert(list, ...) end
  local at, value = ...
  at = index(at, 2, "insert")
  shift(list, #list, at, -1)
  rawset(list, at, value)
end

function table.remove(list, at)
  if at == nil or type(list) ~= "table" then return remove(list) end
  local length = #list
  at = index(at, 2, "remove")
  if at < 1 or at > length then return end
  local value = rawget(list, at)
  shift(list, at + 1, length, 1)
  rawset(list, length, nil)
  return value
end

local function is_less(left, right) return left < right end

function table.sort(list, order) return sort(list, order == nil and is_less or order) end

-- The number of results overflows in C (CVE-2025-46817).
function globals.unpack(list, first, last)
  if first == nil and last == nil or type(list) ~= "table" then return unpack(list) end
  first, last = index(first or 1, 2, "unpack"), index(last or #list, 3, "unpack")
  if last - first >= INDEX_MAX then error("too many results to unpack", 2) end
  return unpack(list, first, last)
end

-- The pattern functions that return to Lua between two matches. `search` returns the bounds and captures of a match.

local substitute, arguments = internal.gsub, internal.gmatch

function string.gmatch(text, pattern)
  text, pattern = arguments(text, pattern)
  local at = 1
  local function advance(first, last, ...)
    if not first then return end
    at = (last < first and first or last) + 1
    return ...
  end
  return function() return advance(search(text, pattern, at, false)) end
end
string.gfind = string.gmatch

function string.gsub(text, pattern, replacement, limit)
  local kind = type(replacement)
  if kind ~= "function" and kind ~= "table" then return substitute(text, pattern, replacement, limit) end
  text, pattern, limit = arguments(text, pattern, replacement, limit)
  local pieces, count, at, copied = {}, 0, 1, 0
  if limit > 1 and sub(pattern, 1, 1) == "^" then limit = 1 end
  local function replace(first, last, ...)
    if not first then return false end
    local value
    if kind == "table" then value = replacement[(...)] else value = replacement(...) end
    if value then
      if type(value) ~= "string" and type(value) ~= "number" then
        error("invalid replacement value (a " .. type(value) .. ")", 3)
      end
      pieces[#pieces + 1] = sub(text, copied + 1, first - 1)
      pieces[#pieces + 1] = value
      copied = last
    end
    count, at = count + 1, (last < first and first or last) + 1
    return true
  end
  while count < limit and replace(search(text, pattern, at, true)) do end
  pieces[#pieces + 1] = sub(text, copied + 1)
  return concat(pieces), count
end

-- The global table itself becomes a view, because `getfenv` and `loadstring` use it.

local environment, empty = _G, read_only({}, {})
for name, value in next, globals do
  if type(value) == "table" then globals[name] = read_only({}, value, empty) end
end
getmetatable("").__metatable = read_only({}, { __index = globals.string }, empty)
globals._G = environment

setmetatable(globals, {
  __index = function(_, name)
    if name == "cmsgpack" or name == "struct" then internal.lacks_library() end
    error("Script attempted to access nonexistent global variable '" .. name .. "'", 2)
  end,
})
for name in next, environment do environment[name] = nil end
read_only(environment, globals, empty)

return globals
