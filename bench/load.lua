-- Signed events for wrk, one after the other: wrk --script load.lua URL -- EVENTS
-- EVENTS has a line for each: path, signature and body, with tabs between.
local requests, number = {}, 0

function init(args)
  for line in io.lines(args[1]) do
    local path, signature, body = line:match("([^\t]*)\t([^\t]*)\t(.*)")
    local headers = { ["Host"] = wrk.headers["Host"], ["Content-Type"] = "application/json", ["LC-Signature"] = signature }
    requests[#requests + 1] = wrk.format("POST", path, headers, body)
  end
end

function request()
  number = number % #requests + 1
  return requests[number]
end

function done(summary, latency)
  local errors = summary.errors
  io.write(string.format(
    '\n{"requests": %d, "seconds": %.3f, "p50_ms": %.3f, "p99_ms": %.3f, "errors": %d}\n',
    summary.requests, summary.duration / 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
    errors.connect + errors.read + errors.write + errors.status + errors.timeout))
end
