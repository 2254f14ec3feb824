--[[
  Writes the metadata record if it is still the one of a read.

  KEYS: metadata record
  ARGV: the record of the read, or ""; the record to write
  Reply: w for written, c for a conflict
]]
if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 'c' end
redis.call('SET', KEYS[1], ARGV[2])
return 'w'
