--[[
  Writes the record of a job if it is unchanged since it was read.

  KEYS: the record; the index of job names, a sorted set that is scored by when their records expire ARGV: the
  job's name; the SHA-1 of the record that was read, or ""; the record to write; its expiry in ms on the
        server's clock, or "inf"
  Reply: "w" for written, "c" for a conflict
]]
local call, recordKey, indexKey = redis.call, KEYS[1], KEYS[2]
local name, expectedDigest, record, expiresAt = ARGV[1], ARGV[2], ARGV[3], ARGV[4]

local stored = call('GET', recordKey)
if (stored and redis.sha1hex(stored) or '') ~= expectedDigest then return 'c' end

--- @include includes/clock
local now = math.floor(clockMicros(recordKey) / 1000)
local function msUntil(at) return string.format('%.0f', math.max(1, at - now)) end

-- A full server with a "volatile-" policy, the default of most providers, evicts any key that has a TTL. The
-- run whose claim was evicted could then start again. So on such a server, records get no TTL, and later
-- writes delete them.
local function mayEvictByTtl()
  local info = redis.pcall('INFO', 'memory')
  local policy = type(info) == 'string' and string.match(info, 'maxmemory_policy:(%a+)')
  return policy ~= 'noeviction' and policy ~= 'allkeys'
end
local isDeletedByWrites = expiresAt ~= 'inf' and mayEvictByTtl()

-- The index is written first, because Redis doesn't roll back a script that fails halfway. A name without a
-- record is harmless, but a record without a name would be missing from `jobs`.
local isNewName = call('ZADD', indexKey, expiresAt, name) == 1
local lastExpiry = call('ZRANGE', indexKey, -1, -1, 'WITHSCORES')[2]
if lastExpiry == 'inf' or isDeletedByWrites then call('PERSIST', indexKey)
else call('PEXPIRE', indexKey, msUntil(lastExpiry)) end

if expiresAt == 'inf' or isDeletedByWrites then call('SET', recordKey, record)
else call('SET', recordKey, record, 'PX', msUntil(expiresAt)) end

-- Each new name removes a few expired ones, so the index can't outgrow the records.
local oldest = (isNewName or isDeletedByWrites) and call('ZRANGE', indexKey, 0, 15, 'WITHSCORES') or {}
for i = 1, #oldest, 2 do
  if oldest[i + 1] == 'inf' or oldest[i + 1] + 0 >= now then break end
  call('DEL', string.sub(indexKey, 1, -#'jobs' - 1) .. oldest[i] .. ':j')
  call('ZREM', indexKey, oldest[i])
end
return 'w'
