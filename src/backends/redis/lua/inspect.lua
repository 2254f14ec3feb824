--[[
  Reads some locks and their wait queues, for a caller that won't write them. Writes nothing, and works on a
  replica.

  KEYS: the locks. On a Redis Cluster, only one.

  Reply: the server's clock in microseconds, followed by one array for each lock
    1-4  the lock, its PTTL, the counter, its PTTL
    5-   for each live waiter, when its wait began and its ticket
]]
local call = redis.call

--- @include includes/clock
local reply = {string.format('%.0f', clockMicros(KEYS[1]))}

for _, lockKey in ipairs(KEYS) do
  local stem = string.sub(lockKey, 1, -2)
  local counterKey, queueKey = stem .. 'f', stem .. 'w'
  local record = {call('GET', lockKey), call('PTTL', lockKey), call('GET', counterKey), call('PTTL', counterKey)}

  local tickets = redis.pcall('ZRANGE', queueKey, 0, 63, 'WITHSCORES')
  for i = 1, #tickets, 2 do
    if redis.pcall('GET', queueKey .. tickets[i]) == '' then
      record[#record + 1] = tickets[i + 1]
      record[#record + 1] = tickets[i]
    end
  end
  reply[#reply + 1] = record
end
return reply
