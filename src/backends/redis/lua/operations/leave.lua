--- @include includes/encoding
--- @include includes/queue

-- Takes a waiter out of the wait queue. If the key was reserved for it, the next waiter gets its turn.
local function leave(lockKey, ticketId)
  local lock = redis.call('GET', lockKey)
  dequeue(lockKey, ticketId)
  if lock == reservationFor(ticketId) then handOver(lockKey) end
  return DONE
end
