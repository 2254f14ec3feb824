-- The server's clock in microseconds. `key` is any key that the script may use.
--
-- ElastiCache Serverless forbids TIME in scripts. But a key's expiry minus its remaining time is the same
-- clock, rounded down to a millisecond, and that is the resolution with which the server expires locks
-- anyway.
local function clockMicros(key)
  local time = redis.pcall('TIME')
  if time[1] then return time[1] * 1000000 + time[2] end

  -- Prefer a key that expires already, so that a server that is out of memory can still extend a lock.
  local expiresAt = redis.pcall('PEXPIRETIME', key)
  -- There is no other way, so fail with the error that names TIME.
  if type(expiresAt) ~= 'number' then redis.call('TIME') end
  if expiresAt > 0 then return (expiresAt - redis.call('PTTL', key)) * 1000 end

  -- This key is in the same Cluster slot, and no other key of ours ends like it.
  local scratchKey = string.find(key, '{', 1, true) and key .. ':t' or '{' .. key .. '}:t'
  redis.call('SET', scratchKey, '', 'PX', 60000)
  local nowMs = redis.call('PEXPIRETIME', scratchKey) - 60000
  redis.call('DEL', scratchKey)
  return nowMs * 1000
end
