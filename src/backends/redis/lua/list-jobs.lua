--[[
  Lists one page of job names, without their records.

  KEYS: the hash of jobs
  ARGV: the cursor; the page size
  Reply: the next cursor, then the names
]]
local page = redis.call('HSCAN', KEYS[1], ARGV[1], 'COUNT', ARGV[2])
local reply = {page[1]}
for i = 1, #page[2], 2 do reply[#reply + 1] = page[2][i] end
return reply
