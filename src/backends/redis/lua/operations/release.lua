--- @include includes/encoding
--- @include includes/lazy-queue

-- Frees the key, but only for its owner. Otherwise a holder whose lock has expired would delete the next
-- holder's. This is releaseKey in core/protocol/lock-record.ts. A waiter that gives back a vote passes its
-- ticket, to keep its place.
local function release(lockKey, owner, ticket)
  local isOwner, hasWaiters = isHeldBy(redis.call('GET', lockKey), owner)
  if not isOwner then return NOT_OWNER end

  -- The ticket must be back in the queue before the next waiter is chosen.
  if ticket then queue().enqueue(lockKey, ticket) end
  if ticket or hasWaiters then queue().handOver(lockKey) else redis.call('DEL', lockKey) end
  return DONE
end
