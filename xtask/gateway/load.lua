-- Requests for wrk. `put` writes new keys, `add` adds to a counter with new idempotency keys, and `get` reads.
local kind, count = nil, 0
local space = "/v1/spaces/board"

function init(arguments)
  kind = arguments[1]
  wrk.headers["Authorization"] = "Bearer " .. os.getenv("TOKEN")
end

function request()
  count = count + 1
  if kind == "put" then
    return wrk.format("PUT", space .. "/maps/tasks/t" .. count, nil, '{"title":"Buy milk","done":false}')
  elseif kind == "add" then
    wrk.headers["Idempotency-Key"] = "order-" .. count
    return wrk.format("POST", space .. "/counters/c" .. count % 1000, nil, '{"add":1}')
  end
  return wrk.format("GET", space .. "/maps/tasks/t" .. 100 + count % 1000)
end
