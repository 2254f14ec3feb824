--[[
  Lists one page of job names, without those whose records have expired.

  KEYS: the index of job names; see swap-job.lua
  ARGV: the cursor; the page size
  Reply: the next cursor, then the names
]]
--- @include includes/clock
local now = math.floor(clockMicros(KEYS[1]) / 1000)
local page = redis.call('ZSCAN', KEYS[1], ARGV[1], 'COUNT', ARGV[2])
local reply, entries = {page[1]}, page[2]
for i = 1, #entries, 2 do
  if entries[i + 1] == 'inf' or entries[i + 1] + 0 >= now then reply[#reply + 1] = entries[i] end
end
return reply
