--- @include includes/encoding
--- @include includes/counter
--- @include includes/queue

-- Locks a free key for ttlMs, and replies with the lock's fence. This is acquireKey in protocol/lock-record.ts.
-- A caller that is waiting passes its ticket, which joins the wait queue if the key is held.
-- Like every operation, it runs atomically within run-batch.lua. After DECLINED, the client falls back to compare-and-swap.
local function acquire(lockKey, owner, ttlMs, proposal, ticket)
  local lock = redis.call('GET', lockKey)

  if not lock or ticket and lock == reservationFor(ticket.id) then
    if ticket and not lock then dequeue(lockKey, ticket.id) end

    -- The counter is written before the lock. Redis doesn't roll back a script that fails halfway, and a lock whose
    -- fence isn't in the counter would let the next holder get a lower one.
    local fence = takeNextFence(lockKey, proposal, ttlMs)
    if not fence then return DECLINED end

    -- If this owner had to wait, others may be waiting too.
    local hasWaiters = ticket ~= nil
    redis.call('SET', lockKey, lockOf(owner, fence, hasWaiters), 'PX', ttlMs)
    return granted(fence, proposal)
  end

  -- A retried request gets the same fence.
  if isOwnedBy(lock, owner) then
    if ticket then dequeue(lockKey, ticket.id) end
    return granted(fenceOf(lock, owner), proposal)
  end

  -- The value is another application's or a newer version's, and the client reports it.
  if not isWellFormed(lock) then return DECLINED end

  if ticket then
    enqueue(lockKey, ticket)
    -- The mark makes the holder's release check the queue.
    local marked = markedWithWaiters(lock)
    if marked ~= lock then redis.pcall('SET', lockKey, marked, 'KEEPTTL') end
  end

  local remainingMs = redis.call('PTTL', lockKey)
  if isReservation(lock) then return reserved(remainingMs) end
  return held(lock, remainingMs)
end
