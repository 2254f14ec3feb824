--- @include includes/encoding
--- @include includes/lazy-queue

-- Takes a waiter out of the wait queue. If the key was reserved for it, the next waiter gets its turn.
local function leave(lockKey, ticketId)
  local _, _, _, reservedFor = decodeLock(redis.call('GET', lockKey))
  queue().dequeue(lockKey, ticketId)
  if reservedFor == ticketId then queue().handOver(lockKey) end
  return DONE
end
