--[[
  Collects what `quorum-lock check` reports. Writes nothing, so it also works on a replica.

  ARGV: commands to check against the user's ACL. They are not run.

  Reply
    1  the server's clock in ms
    2  the output of INFO, or "" if the user may not run it
    3  one character for each command: "1" if the user may run it, "0" if not
]]
--- @include clock
local info = redis.pcall('INFO')
local permissions = {}
for i, command in ipairs(ARGV) do
  local words = {}
  for word in string.gmatch(command, '%S+') do words[#words + 1] = word end
  local isChecked, isAllowed = pcall(redis.acl_check_cmd, unpack(words))
  if isChecked then permissions[#permissions + 1] = isAllowed and '1' or '0' end
end
return {string.format('%.0f', now), type(info) == 'string' and info or '', table.concat(permissions)}
