--[[
  Writes the record of a job if it is unchanged since it was read.

  KEYS: the hash of jobs
  ARGV: the job's name; the SHA-1 of the record that was read, or ""; the record to write
  Reply: "w" for written, "c" for a conflict
]]
local stored = redis.call('HGET', KEYS[1], ARGV[1])
if (stored and redis.sha1hex(stored) or '') ~= ARGV[2] then return 'c' end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[3])
return 'w'
