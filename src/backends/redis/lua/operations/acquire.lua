--- @include includes/encoding
--- @include includes/counter
--- @include includes/lazy-queue

-- Locks a free key for ttlMs, and replies with the lock's fence. This is acquireKey in
-- core/protocol/lock-record.ts. A caller that is waiting passes its ticket, which joins the wait queue if the
-- key is held. Like every operation, it runs atomically within run-batch.lua. After DECLINED, the client
-- falls back to compare-and-swap.
local function acquire(lockKey, owner, ttlMs, proposal, ticket)
  local lock = redis.call('GET', lockKey)
  local holder, holderFence, hasWaiters, reservedFor = decodeLock(lock)

  if not lock or ticket and reservedFor == ticket.id then
    if ticket and not lock then queue().dequeue(lockKey, ticket.id) end

    -- The counter is written before the lock. Redis doesn't roll back a script that fails halfway, and a lock
    -- whose fence isn't in the counter would let the next holder get a lower one.
    local fence = takeNextFence(lockKey, proposal, ttlMs)
    if not fence then return DECLINED end

    -- If this owner had to wait, others may be waiting too.
    redis.call('SET', lockKey, encodeLock(owner, fence, ticket ~= nil), 'PX', ttlMs)
    return granted(fence, proposal)
  end

  -- A retried request gets the same fence.
  if holder == owner then
    if ticket then queue().dequeue(lockKey, ticket.id) end
    return granted(holderFence, proposal)
  end

  -- The value is another application's or a newer version's, and the client reports it.
  if not holder and not reservedFor then return DECLINED end

  if ticket then
    queue().enqueue(lockKey, ticket)
    -- The mark makes the holder's release check the queue.
    if holder and not hasWaiters then redis.pcall('SET', lockKey, encodeLock(holder, holderFence, true), 'KEEPTTL') end
  end
  return refused(redis.call('PTTL', lockKey), holder, holderFence)
end
