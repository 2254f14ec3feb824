-- What a server process shows of its past. `info` is the output of INFO that incarnation.lua returns.
--
-- Returns whether the process has never replaced its data with another server's or a snapshot's, and its
-- uptime in seconds if it shows no sign of any other loss either. Each is false if the server won't tell.
local function history(info)
  local function has(text, part) return string.find(text, part, 1, true) ~= nil end
  -- Without a replication id, nothing shows that a server which has been up for long is a promoted replica.
  if not has(info, '\nmaster_replid:') then return false, false end
  -- A server that counts commands has counted the INFO that we were given.
  local commands = redis.pcall('INFO', 'commandstats')
  if type(commands) ~= 'string' or not has(commands, 'cmdstat_info:') then return false, false end
  local function hasRun(names)
    for _, name in ipairs(names) do
      if string.find(commands, 'cmdstat_' .. name .. ':calls=[1-9]') then return true end
    end
    return false
  end

  -- Suppose A grants a lock, becomes a replica of a server that lacks it, and is promoted again. A has the
  -- same run_id and the same metadata record, but has lost the lock. It reports the offset at which it took
  -- over, but only until it frees its backlog, by default an hour later. The count of the command that
  -- demoted it lasts longer, unless the statistics are reset.
  if not has(info, '\nsecond_repl_offset:-1\r') then return false, false end
  if hasRun({'replicaof', 'slaveof', 'failover', 'config|resetstat'}) then return false, false end
  -- DEBUG RELOAD NOSAVE goes back to the last snapshot, and DEBUG has no count for each subcommand.
  if hasRun({'debug'}) then return false, false end

  local mayHaveLost = hasRun({'flushall', 'flushdb', 'swapdb'}) or not has(info, '\nevicted_keys:0\r')
  return true, not mayHaveLost and string.match(info, '\nuptime_in_seconds:(%d+)') or false
end
