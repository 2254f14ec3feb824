--- @include includes/encoding
--- @include includes/counter

-- Makes the counter at least `token`, and keeps it for a lock that has lockMs left. Returns false if it is
-- corrupt.
local function raiseCounter(lockKey, token, lockMs)
  local counterKey = counterKeyOf(lockKey)
  local stored = redis.call('GET', counterKey)
  local counter = stored and counterOf(stored)
  if stored and not counter then return false end

  local ttlMs = counterTtlFor(lockMs, math.max(counter or 0, token))
  if counter and counter >= token + 0 then redis.call('PEXPIRE', counterKey, ttlMs)
  else redis.call('SET', counterKey, token, 'PX', ttlMs) end
  return true
end

-- Makes the lock last for at least ttlMs more, but only for its owner, and raises the counter to the lease's
-- token. This is extendKey in core/protocol/lock-record.ts. With `fence`, the lock must be the very grant
-- that had this fence.
local function extend(lockKey, owner, ttlMs, token, fence)
  local lock = redis.call('GET', lockKey)
  local holder, holderFence, _, reservedFor = decodeLock(lock)

  -- Only the client can decide whether a missing lock may be recreated.
  if not lock or reservedFor then return DECLINED end
  if holder ~= owner then return NOT_OWNER end
  if fence and holderFence + 0 ~= fence + 0 then return NOT_OWNER end

  local remainingMs, wantedMs = redis.call('PTTL', lockKey), ttlMs + 0
  if not raiseCounter(lockKey, token, math.max(remainingMs, wantedMs)) then return DECLINED end

  -- A delayed request with a short TTL must not shorten a lock that has since been extended. Redis 6 has no
  -- PEXPIRE … GT.
  local hasExpiry = remainingMs >= 0
  if hasExpiry and remainingMs < wantedMs then redis.call('PEXPIRE', lockKey, ttlMs) end
  return EXTENDED
end
