-- Names the memory: the process, its replication history (run_id alone misses a failover and back) and the evictions.
-- The metadata record of a volatile server begins with this name. Without it, the second value tells why.
local function memory()
  local info = redis.pcall('INFO', 'server', 'replication', 'stats')
  if type(info) ~= 'string' then return nil, info.err end
  local run, history = string.match(info, 'run_id:(%w+)'), string.match(info, 'master_replid:(%w+)')
  if not run or not history then return nil, 'INFO says neither run_id nor master_replid' end
  local evicted = string.match(info, 'evicted_keys:(%d+)') or '0'
  return run .. '.' .. history .. '.' .. evicted, string.match(info, 'role:(%w+)')
end
