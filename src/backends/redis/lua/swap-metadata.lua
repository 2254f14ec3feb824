--[[
  Writes the metadata record if it is unchanged since it was read, and if this is the server that was read.

  KEYS: the metadata record
  ARGV: the expected record, or ""; the new record; the expected "RUN_ID.REPLICATION_ID", or "" for any
  Reply: "w" for written, "c" for a conflict
]]
--- @include includes/incarnation
if ARGV[3] ~= '' and string.find(currentIncarnation() or '', ARGV[3] .. '.', 1, true) ~= 1 then return 'c' end
if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 'c' end
redis.call('SET', KEYS[1], ARGV[2])
return 'w'
