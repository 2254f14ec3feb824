--[[
  Reads some locks and their wait queues, without the server's state. Writes nothing, and works on a replica.

  KEYS: the locks. On a Redis Cluster, only one, followed by its counter.

  Reply: the server's clock in microseconds, and the locks as in includes/records.lua
]]
local call = redis.call

--- @include includes/clock
--- @include includes/records
return {string.format('%.0f', clockMicros(KEYS[1])), recordsOfLocks(true)}
