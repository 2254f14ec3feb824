-- Identifies the server's current data set as "RUN_ID.REPLICATION_ID.EVICTIONS". A volatile server's metadata record
-- contains this text, so any change starts a quarantine. run_id alone would miss a failover and a failback: the same
-- process then has another server's data.
--
-- Returns the incarnation and the server's role, or nil and the reason why INFO couldn't be read.
local function currentIncarnation()
  local info = redis.pcall('INFO', 'server', 'replication', 'stats')
  if type(info) ~= 'string' then return nil, info.err end
  local runId, replicationId = string.match(info, 'run_id:(%w+)'), string.match(info, 'master_replid:(%w+)')
  if not runId or not replicationId then return nil, 'INFO reports no run_id or no master_replid' end
  local evictions = string.match(info, 'evicted_keys:(%d+)') or '0'
  return runId .. '.' .. replicationId .. '.' .. evictions, string.match(info, 'role:(%w+)')
end
