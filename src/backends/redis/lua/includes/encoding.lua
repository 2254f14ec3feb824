--[[
  How locks are stored, and how the requests and replies of run-batch.lua are written. The operations use these
  helpers, and never parse a format themselves.

  The formats are compact, because both sides spend more time on an argument or a table than on its content. With one
  argument for each value, a lock added 11 ms at 128 callers, instead of 4.3. For the same reason, a number stays a
  string until something computes with it.
]]
local find, sub, match = string.find, string.sub, string.match

-- Lua would write a large number with an exponent.
local function digitsOf(number) return string.format('%.0f', number) end

--[[
  Keys

    PREFIX:{:KEY}:l         the lock, which expires with its TTL
    PREFIX:{:KEY}:f         the fencing counter, which outlives the lock
    PREFIX:{:KEY}:w         the wait queue
    PREFIX:{:KEY}:wTICKET   exists while that waiter is alive
]]
local function counterKeyOf(lockKey) return sub(lockKey, 1, -2) .. 'f' end
local function queueKeyOf(lockKey) return sub(lockKey, 1, -2) .. 'w' end
local function livenessKeyOf(queueKey, ticketId) return queueKey .. ticketId end

--[[
  Values. A counter is a decimal number, a ticket's id is WAITER|CHANNEL|0, and a lock is one of

    OWNER|FENCE    held
    OWNER|0FENCE   held, and there may be waiters. The leading zero doesn't change the number. It makes the release
                   check the wait queue, so an uncontended release can skip that.
    r|TICKET       free, but reserved for that waiter

  An `owner` includes the "|" that follows it, so that no owner is a prefix of another.
]]
local function lockOf(owner, fence, hasWaiters) return owner .. (hasWaiters and '0' or '') .. fence end
local function isOwnedBy(lock, owner) return lock and find(lock, owner, 1, true) == 1 end
local function fenceOf(lock, owner) return sub(lock, #owner + 1) end
local function mayHaveWaiters(lock, owner) return sub(lock, #owner + 1, #owner + 1) == '0' end
local function markedWithWaiters(lock) return (string.gsub(lock, '|([1-9]%d*)$', '|0%1')) end

local function reservationFor(ticketId) return 'r|' .. ticketId end
local function isReservation(lock) return sub(lock, 1, 2) == 'r|' end
local function waiterAndChannelOf(ticketId) return match(ticketId, '^(%d+)|(.*)|0$') end

-- A reservation also ends in "|" and a digit, and only a reservation has more than two fields.
local function isWellFormed(lock)
  local separatorAt = find(lock, '|%d+$')
  return separatorAt and (find(lock, '|', 1, true) == separatorAt or isReservation(lock))
end

-- Returns nil unless the stored value is a number.
local function counterOf(stored) return find(stored, '^%d+$') and tonumber(stored) end

--[[
  Requests, one on each line

    aTTL PROPOSAL OWNER|    acquire
    eTTL TOKEN OWNER|       extend
    rFENCE TOKEN OWNER|     raise the counter: extend by 0 ms, if the lock has this fence
    xOWNER|                 release
    lTICKET                 leave the wait queue

  An acquire or a release may be prefixed with "@SINCE WAITSMS TICKET " to join the wait queue.
]]
local ACQUIRE, EXTEND, RAISE, RELEASE, LEAVE = 'a', 'e', 'r', 'x', 'l'

-- Returns the operation of the line that starts at `from`, its ticket if it has one, and where its arguments start.
local function decodeOperation(requests, from)
  local operation = sub(requests, from, from)
  if operation ~= '@' then return operation, nil, from + 1 end

  local since, waitsMs, id, operationAt = match(requests, '^@(%S+) (%S+) (%S+) ()', from)
  return sub(requests, operationAt, operationAt), {id = id, since = since, waitsMs = waitsMs}, operationAt + 1
end

-- Returns the two numbers and the owner of an acquire, an extension or a raise.
local function decodeVote(requests, from, to)
  local first, second, ownerAt = match(requests, '^(%d+) (%d+) ()', from)
  return first, second, sub(requests, ownerAt, to)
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
local function reserved(remainingMs) return 'k' .. remainingMs end
local function failed(message) return '!' .. string.gsub(message, '\n', ' ') end

local function held(lock, remainingMs)
  return 'h' .. remainingMs .. (match(lock, '^[^:~]*(~%d+)') or '') .. sub(lock, (find(lock, '|', 1, true)))
end
