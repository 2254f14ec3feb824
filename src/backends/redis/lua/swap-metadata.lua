--[[
  Writes the metadata record if it is unchanged since it was read.

  KEYS: the metadata record
  ARGV: the expected record, or ""; the new record
  Reply: "w" for written, "c" for a conflict
]]
if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 'c' end
redis.call('SET', KEYS[1], ARGV[2])
return 'w'
