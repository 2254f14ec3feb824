-- Returns the functions of queue.lua. Lua creates functions again on every call of a script, and most calls
-- don't need these.
local queueFunctions
local function queue()
  if queueFunctions then return queueFunctions end
  --- @include includes/queue
  queueFunctions = {enqueue = enqueue, dequeue = dequeue, handOver = handOver}
  return queueFunctions
end
