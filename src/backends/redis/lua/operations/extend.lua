--- @include includes/encoding
--- @include includes/counter

-- Makes the lock last for at least ttlMs more, but only for its owner, and raises the counter to the lease's token.
-- This is extendKey in protocol/lock-record.ts. With `fence`, the lock must be the very grant that had this fence.
local function extend(lockKey, owner, ttlMs, token, fence)
  local lock = redis.call('GET', lockKey)

  -- Only the client can decide whether a missing lock may be recreated.
  if not lock or isReservation(lock) then return DECLINED end
  if not isOwnedBy(lock, owner) then return NOT_OWNER end
  if fence and tonumber(fenceOf(lock, owner)) ~= tonumber(fence) then return NOT_OWNER end

  local remainingMs, wantedMs = redis.call('PTTL', lockKey), tonumber(ttlMs)
  if not raiseCounter(lockKey, token, math.max(remainingMs, wantedMs)) then return DECLINED end

  -- A delayed request with a short TTL must not shorten a lock that has since been extended. Redis 6 has no PEXPIRE … GT.
  local hasExpiry = remainingMs >= 0
  if hasExpiry and remainingMs < wantedMs then redis.call('PEXPIRE', lockKey, ttlMs) end
  return EXTENDED
end
