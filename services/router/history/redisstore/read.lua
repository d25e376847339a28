-- Responds with the offsets and the bodies of messages.
-- ARGV: 9 epoch and 10 offset of the position after which the messages begin; 11 maximum number
-- of the latest messages, or 0; 12 maximum size in bytes
local latest, max_read, found = tonumber(ARGV[11]), tonumber(ARGV[12]), 0
local offsets, bodies = {}, {}

local function read(command, from, to)
  repeat
    local page = redis.call(command, KEYS[3], from, to, 'COUNT', latest > 0 and math.min(latest, 50) or 50)
    for _, message in ipairs(page) do
      local offset, added = message[1]:match('(%d+)-(%d+)')
      local body = message[2][4]
      if now - added < ttl * 1000 then
        found = found + #body + OVERHEAD
        if found > max_read and #offsets > 0 then return end
        offsets[#offsets + 1], bodies[#bodies + 1] = tonumber(offset), body
        if #offsets == latest then return end
      elseif latest > 0 or #offsets > 0 then
        return
      end
      from = '(' .. message[1]
    end
  until #page < 50
end

if latest > 0 then
  read('XREVRANGE', '+', '-')
elseif ARGV[9] == epoch and tonumber(ARGV[10]) < last then
  read('XRANGE', ARGV[10] + 1, '+')
end
return respond(offsets, bodies)
