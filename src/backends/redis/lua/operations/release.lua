--- @include includes/encoding
--- @include includes/queue

-- Frees the key, but only for its owner. Otherwise a holder whose lock has expired would delete the next holder's.
-- This is releaseKey in protocol/lock-record.ts. A waiter that gives back a vote passes its ticket, to keep its place.
local function release(lockKey, owner, ticket)
  local lock = redis.call('GET', lockKey)
  if not isOwnedBy(lock, owner) then return NOT_OWNER end

  -- The ticket must be back in the queue before the next waiter is chosen.
  if ticket then enqueue(lockKey, ticket) end
  if ticket or mayHaveWaiters(lock, owner) then handOver(lockKey) else redis.call('DEL', lockKey) end
  return DONE
end
