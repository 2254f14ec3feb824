--[[
  How locks are stored, and how the requests and replies of run-batch.lua are written. The operations use
  these helpers, and never parse a format themselves.

  The formats are compact, because both sides spend more time on an argument or a table than on its content.
  With one argument for each value, a lock added 11 ms at 128 callers, instead of 4.3. For the same reason, a
  number stays a string until `+ 0` converts it, which is faster than tonumber. The helpers are few, because
  Lua creates each of them again on every call of the script.
]]
local find, sub, match = string.find, string.sub, string.match

-- Lua would write a large number with an exponent.
local function digitsOf(number) return string.format('%.0f', number) end

--[[
  Keys

    PREFIX:{:KEY}:l   the lock, which expires with its TTL
    PREFIX:{:KEY}:f   the fencing counter, which outlives the lock
    PREFIX:{:KEY}:w   the wait queue; see queue.lua
]]
local function counterKeyOf(lockKey) return sub(lockKey, 1, -2) .. 'f' end

--[[
  Values. A counter is a decimal number, and a lock is one of

    OWNER|FENCE    held
    OWNER|0FENCE   held, and there may be waiters. The leading zero doesn't change the number. It makes the release
                   check the wait queue, so an uncontended release can skip that.
    r|TICKET       free, but reserved for that waiter

  An `owner` includes the "|" that follows it. Any other value is another application's or a newer version's.
]]
local function encodeLock(owner, fence, hasWaiters) return owner .. (hasWaiters and '0' or '') .. fence end

-- Returns whether `owner` holds the lock, and whether it may have waiters. This is cheaper than decodeLock.
local function isHeldBy(lock, owner)
  local isOwner = lock and find(lock, owner, 1, true) == 1
  return isOwner, isOwner and sub(lock, #owner + 1, #owner + 1) == '0'
end

-- Returns the holder, its fence and whether it may have waiters, or only the ticket for which the key is
-- reserved.
local function decodeLock(lock)
  if not lock then return nil end
  if sub(lock, 1, 2) == 'r|' then return nil, nil, nil, sub(lock, 3) end
  local holder, fence = match(lock, '^([^|]*|)(%d+)$')
  return holder, fence, holder and sub(fence, 1, 1) == '0'
end

-- Returns nil unless the stored value is a number.
local function counterOf(stored) return find(stored, '^%d+$') and stored + 0 end

--[[
  Requests, one on each line

    aTTL PROPOSAL OWNER|    acquire
    eTTL TOKEN OWNER|       extend
    rFENCE TOKEN OWNER|     raise the counter: extend by 0 ms, if the lock has this fence
    xOWNER|                 release
    lTICKET                 leave the wait queue

  An acquire or a release may be prefixed with "@SINCE WAITSMS TICKET " to join the wait queue.
]]

-- Returns the operation of the line from..to, its ticket and its owner, and then its two numbers.
local function decodeRequest(requests, from, to)
  local letter, ticket = sub(requests, from, from), nil
  if letter == '@' then
    local since, waitsMs, id, letterAt = match(requests, '^@(%S+) (%S+) (%S+) ()', from)
    letter, ticket, from = sub(requests, letterAt, letterAt), {id = id, since = since, waitsMs = waitsMs}, letterAt
  end
  if letter == 'x' then return 'release', ticket, sub(requests, from + 1, to) end
  if letter == 'l' then return 'leave', {id = sub(requests, from + 1, to)} end

  local operation = letter == 'a' and 'acquire' or letter == 'e' and 'extend' or 'raise'
  local ttlOrFence, token, ownerAt = match(requests, '^(%d+) (%d+) ()', from + 1)
  return operation, ticket, sub(requests, ownerAt, to), ttlOrFence, token
end

--[[
  Replies, one on each line

    gFENCE      granted. FENCE is omitted if it equals the proposal.
    hMS|FENCE   held by another owner for MS more milliseconds. For a long lock, "~TTL" from its owner follows MS.
    kMS         reserved for another waiter for MS more milliseconds
    e           extended, or the counter was raised
    d           done: released, or left the queue
    n           not the owner
    ?           declined; nothing was changed
    !ERROR      the operation failed
]]
local EXTENDED, DONE, NOT_OWNER, DECLINED = 'e', 'd', 'n', '?'

local function granted(fence, proposal) return fence == proposal and 'g' or 'g' .. fence end

-- Without a holder, the key is reserved.
local function refused(remainingMs, holder, fence)
  if not holder then return 'k' .. remainingMs end
  return 'h' .. remainingMs .. (match(holder, '^[^:~]*(~%d+)') or '') .. '|' .. fence
end
