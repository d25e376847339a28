-- Responds with the offsets and the bodies of messages. ARGV[1] ends with the epoch and the offset
-- of the position after which they begin, the maximum number of the latest messages or 0, and
-- their maximum size in bytes. If messages after that position are missing, and the history was
-- cleared in this epoch, one more offset follows: the last erased one.
local since_epoch, since, latest, max_read = struct.unpack('<sddd', ARGV[1], unread)
local count, found = 0, 0

local function read(command, from, to)
  repeat
    local page = call(command, KEYS[3], from, to, 'COUNT', latest > 0 and math.min(latest, 50) or 50)
    for _, message in ipairs(page) do
      local offset, added = message[1]:match('(%d+)-(%d+)')
      local body = message[2][4]
      if now - added < ttl * 1000 then
        found = found + #body + OVERHEAD
        if found > max_read and count > 0 then return end
        count = count + 1
        response[2 * count + 2], response[2 * count + 3] = tonumber(offset), body
        if count == latest then return end
      elseif latest > 0 or count > 0 then
        return
      end
      from = '(' .. message[1]
    end
  until #page < 50
end

if latest > 0 then
  read('XREVRANGE', '+', '-')
elseif since_epoch == epoch and since < last then
  read('XRANGE', since + 1, '+')
  if response[4] ~= since + 1 then
    local erased = call('HMGET', KEYS[1], 'erased:' .. cluster)[1] or ''
    local erased_epoch, offset = erased:match('^(%d+) (%d+)$')
    if erased_epoch == epoch then response[2 * count + 4] = tonumber(offset) end
  end
end
