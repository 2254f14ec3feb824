--[[
  Reads what the server has about itself and about a lock or a job. Writes nothing.

  KEYS: the metadata record, then the lock or the hash of jobs; either may be missing. Without the metadata record a key still leads to a server
  of a Redis Cluster.
  ARGV
    1  "1" if the metadata record is among the keys
    2  "1" if a lock is among the keys
    3  "1" for somebody who only looks at a lock: a replica may answer, the wait queue is read as well, and the memory
       is not named
    4  the name of a job, if the hash of jobs is among the keys

  Reply
    1  the server's clock in us
    2  the metadata record
    3  the name of the memory; "old" for a server before Redis 7
    4  its role, or why INFO cannot be read
    5  the lock, its remaining time in ms, the counter, its remaining time in ms
    9  the tickets in the wait queue of which the waiters live, each behind the start of its wait
  For a job, 5 and 6 are its record and the SHA-1 of that.
]]
local call = redis.call
-- Redis 6 would grant locks that it cannot release.
if not redis.REDIS_VERSION_NUM then return {'0', false, 'old'} end
local t = call('TIME')
local lock, name, role = ARGV[2] == '1' and KEYS[#KEYS]
-- INFO takes longer than all the rest.
if not (lock and ARGV[3] == '1') then
  --- @include incarnation
  name, role = memory()
end
if role == 'slave' then return redis.error_reply("READONLY You can't write against a read only replica.") end
local reply = {string.format('%.0f', t[1] * 1000000 + t[2]), ARGV[1] == '1' and call('GET', KEYS[1]), name or false, role or false}
if ARGV[4] then
  reply[5] = call('HGET', KEYS[#KEYS], ARGV[4])
  reply[6] = reply[5] and redis.sha1hex(reply[5])
end
if not lock then return reply end
local start = string.sub(lock, 1, -2)
local counter, queue = start .. 'f', start .. 'w'
reply[5], reply[6], reply[7], reply[8] = call('GET', lock), call('PTTL', lock), call('GET', counter), call('PTTL', counter)
if ARGV[3] ~= '1' then return reply end
local tickets = redis.pcall('ZRANGE', queue, 0, 63, 'WITHSCORES')
for i = 1, #tickets, 2 do
  if redis.pcall('GET', queue .. tickets[i]) == '' then
    reply[#reply + 1] = tickets[i + 1]
    reply[#reply + 1] = tickets[i]
  end
end
return reply
