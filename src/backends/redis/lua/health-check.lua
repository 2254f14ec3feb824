--[[
  Collects what `quorum-lock check` reports. Writes nothing, so it also works on a replica.

  ARGV: the full name of the metadata record's key.

  Reply
    1  the server's clock in ms
    2  the output of INFO, or "" if the user may not run it
]]
--- @include includes/clock
local now = math.floor(clockMicros(ARGV[1]) / 1000)
local info = redis.pcall('INFO')
return {string.format('%.0f', now), type(info) == 'string' and info or ''}
