--[[
  Collects what `quorum-lock check` reports. Writes nothing, so it also works on a replica.

  ARGV: the full name of the metadata record's key, followed by commands to check against the user's ACL. Redis 6 can only
        check a command by running it, so none of them may change anything.

  Reply
    1  the server's clock in ms
    2  the output of INFO, or "" if the user may not run it
    3  one character for each command: "1" if the user may run it, "0" if not, or if the provider has removed it
]]
--- @include includes/clock
local now = math.floor(clockMicros(table.remove(ARGV, 1)) / 1000)
local info = redis.pcall('INFO')

local function isAllowed(words)
  if redis.acl_check_cmd then
    -- It raises an error for an unknown command.
    local isKnown, mayRun = pcall(redis.acl_check_cmd, unpack(words))
    return isKnown and mayRun
  end
  -- Any other error comes after the permission check, or is for a command that no script may run, such as SUBSCRIBE.
  local reply = redis.pcall(unpack(words))
  local failure = type(reply) == 'table' and reply.err or ''
  return not (string.find(failure, 'The user executing the script', 1, true) or string.find(failure, 'Unknown Redis command', 1, true))
end

local permissions = {}
for i, command in ipairs(ARGV) do
  local words = {}
  for word in string.gmatch(command, '%S+') do words[#words + 1] = word end
  permissions[i] = isAllowed(words) and '1' or '0'
end
return {string.format('%.0f', now), type(info) == 'string' and info or '', table.concat(permissions)}
