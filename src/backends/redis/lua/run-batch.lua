--[[
  The fast path: runs a batch of lock operations, each of which has a file in operations/. They only handle
  the common cases, and decline any other. The client then falls back to compare-and-swap, with read.lua and
  swap.lua. Redis runs the whole script atomically. If one operation fails, the others still run.

  KEYS: the lock of each operation, followed by the metadata record if ARGV 1 is set. On a Redis Cluster,
        one lock and its counter.
  ARGV
    1  the metadata record that the client expects, or "" to skip that check (for releases, and on a Redis Cluster)
    2  "1" to also check that the server is still the incarnation named in that record
    3  the requests, one on each line; see includes/encoding.lua

  Reply: a string with one line for each request

  scripts.ts defines usualCounterTtlMs, maxValidityMs, skewMicros and reservationMs. scripts/embed-lua.mjs
  replaces each @include line with that file.
]]
--- @include includes/encoding
--- @include operations/acquire
--- @include operations/release
local expectedMetadata, checksIncarnation, requests = ARGV[1], ARGV[2] == '1', ARGV[3]

-- A server that has lost data must not vote until the client has seen that and quarantined it. This is
-- checked at most once for a batch.
local metadataMatches
local function mayVote()
  if metadataMatches ~= nil then return metadataMatches end

  metadataMatches = expectedMetadata == '' or redis.call('GET', KEYS[#KEYS]) == expectedMetadata
  if metadataMatches and checksIncarnation then
    --- @include includes/incarnation
    -- As isRecordOf in core/protocol/metadata-format.ts: the origin directly follows "ql1 v".
    metadataMatches = find(expectedMetadata, '.' .. (currentIncarnation() or ' ') .. '.', 1, true) == #'ql1 v' + 1
  end
  return metadataMatches
end

-- Runs the request whose line spans the positions from..to. The rarer operations are only defined when they
-- are needed.
local function runRequest(lockKey, from, to)
  local operation, ticket, owner, ttlOrFence, token = decodeRequest(requests, from, to)
  if operation == 'release' then return release(lockKey, owner, ticket) end
  if operation == 'leave' then
    --- @include operations/leave
    return leave(lockKey, ticket.id)
  end

  if not mayVote() then return DECLINED end
  if operation == 'acquire' then return acquire(lockKey, owner, ttlOrFence, token, ticket) end

  --- @include operations/extend
  if operation == 'extend' then return extend(lockKey, owner, ttlOrFence, token) end
  -- A raise of the counter is an extension by 0 ms of one particular grant.
  return extend(lockKey, owner, 0, token, ttlOrFence)
end

-- A single request needs no pcall: its error is the script's error.
if find(requests, '\n', 1, true) == #requests then return runRequest(KEYS[1], 1, #requests - 1) end

local replies, index, position = {}, 0, 1
local function runRemaining()
  while position <= #requests do
    local from, newlineAt = position, find(requests, '\n', position, true)
    index, position = index + 1, newlineAt + 1
    replies[index] = runRequest(KEYS[index], from, newlineAt - 1)
  end
end

-- One pcall covers the whole batch. After an error, the loop resumes with the next request.
repeat
  local isDone, failure = pcall(runRemaining)
  if not isDone then
    failure = type(failure) == 'table' and failure.err or tostring(failure)
    -- Redis 6 puts the script's line before the error code.
    failure = match(failure, '^@user_script: ?%d+: %-?(.*)') or failure
    -- Fail the whole call, because that is what makes the client reconnect and find the new primary.
    if sub(failure, 1, 8) == 'READONLY' then return {err = failure} end
    replies[index] = '!' .. string.gsub(failure, '\n', ' ')
  end
until isDone
return table.concat(replies, '\n')
