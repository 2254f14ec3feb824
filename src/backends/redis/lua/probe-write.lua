--[[
  Changes nothing, but fails like any other write if the server is out of memory, can't save its data or has
  too few replicas.

  KEYS: a key that never exists
]]
redis.call('SET', KEYS[1], '', 'XX')
