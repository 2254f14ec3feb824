--[[
  Writes a lock and its counter if nothing has changed since a read.

  KEYS
    1  lock
    2  metadata record; missing where nothing depends on it
  ARGV
    1  the metadata record of the read
    2  the lock of the read, or ""
    3  the counter of the read, or ""
    4  the lock to write; "" frees it for the next waiter
    5  its end in ms of the server's clock, which may be earlier than before
    6  the counter to write
    7  its end in ms of the server's clock; "" to leave it as it is
    8  the name of the memory of the read; "" where nothing depends on it. A restarted server may have the same metadata
       record.
    9  "GT" or "LT" for the end of a lock that stays. Its holder may have extended it since the read.

  Reply: w for written, c for a conflict
]]
--- @include queue
--- @include incarnation
local lock, counter = KEYS[1], sub(KEYS[1], 1, -2) .. 'f'
if KEYS[2] and call('GET', KEYS[2]) ~= ARGV[1] then return 'c' end
if ARGV[8] ~= '' and memory() ~= ARGV[8] then return 'c' end
if (call('GET', lock) or '') ~= ARGV[2] or (call('GET', counter) or '') ~= ARGV[3] then return 'c' end
local t = call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
-- At least 1 ms, since Redis refuses less.
local function restOf(ms) return string.format('%.0f', math.max(1, ms - now)) end
-- The counter is written first, since Redis does not undo a script that fails half-way. A full server still prolongs and
-- frees.
if ARGV[6] ~= ARGV[3] then call('SET', counter, ARGV[6], 'PX', restOf(ARGV[7]))
elseif ARGV[7] ~= '' then call('PEXPIRE', counter, restOf(ARGV[7])) end
if ARGV[4] == '' then
  if ARGV[2] ~= '' and sub(ARGV[2], 1, 2) ~= 'r|' then free(lock) end
elseif ARGV[4] == ARGV[2] then call('PEXPIRE', lock, restOf(ARGV[5]), ARGV[9])
else call('SET', lock, ARGV[4], 'PX', restOf(ARGV[5])) end
return 'w'
