-- Appends publishes. It responds with the offset of each one, which is negative for a known
-- idempotency key and 0 for an overtaken publish, and with the idempotency keys of the messages
-- that it removed.
-- KEYS: 4 and following: one for each publish with an idempotency key, and another if it has a content
-- ARGV: 9 size; 10 bytes; 11 time in ms for which keys outlive their messages; then for each
--       publish: its key, its body, "<epoch> <offset> <order> <site>" if another site has ordered it,
--       and its content
local size, max_bytes, key_ttl = tonumber(ARGV[9]), tonumber(ARGV[10]), tonumber(ARGV[11])
local offsets, removed, before, next_key = {}, {}, last, 4
local time = ('%.0f'):format(math.max(now, at + 1)) -- the clocks of routers differ

-- offset_of returns the offset of a position that this history has issued.
local function offset_of(position)
  local e, offset = (position or ''):match('^(%d+) (%d+)')
  return e == epoch and tonumber(offset) <= last and tonumber(offset)
end

-- overtaken returns whether the history has a later publish of the same site. Otherwise it records
-- this one. Without a common history in that site, their order on the bridge decides, if it is
-- known. A record expires, so that a wrong clock cannot stop a topic for long.
local latest = {}
local function overtaken(origin)
  local e, offset, order, site = origin:match('^(%d+) (%d+) (%d+) (.+)$')
  if not site then return false end
  local field = 'site:' .. cluster .. ':' .. site
  latest[field] = latest[field] or redis.call('HMGET', KEYS[1], field)[1] or ''
  local other_e, other_offset, other_order, recorded = latest[field]:match('^(%d+) (%d+) (%d+) (%d+)$')
  if recorded and now - recorded < key_ttl * 1000 then
    local lead = (e == other_e and e ~= '0') and offset - other_offset or (order ~= '0' and order - other_order or 0)
    if lead < 0 then return true end
  end
  latest[field] = table.concat({e, offset, order, ARGV[3]}, ' ')
  return false
end

-- find returns the offset of the publish that this one repeats, and the key and name for adding it.
-- The first push with a key is listed without its content, and an unknown content matches every other.
local function find(key, content)
  if key == '' then return nil, key end
  local bare, whole = KEYS[next_key], content ~= '' and KEYS[next_key + 1]
  next_key = next_key + (whole and 2 or 1)
  local record = redis.call('GET', bare)
  local first, own = offset_of(record), whole and offset_of(redis.call('GET', whole))
  if whole and first and (record:match('^%d+ %d+ (.+)$') or content) ~= content then
    return own, key .. content, whole
  end
  return own or first, key, bare
end

local function add(key, name, body, content)
  if last == before then
    if redis.call('XLEN', KEYS[3]) == 0 then bytes = 0 end
    save() -- Redis undoes nothing, so a forbidden SET must fail before XADD
  end
  last, at, bytes = last + 1, time, bytes + #body + OVERHEAD
  redis.call('XADD', KEYS[3], last .. '-' .. time, 'k', key, 'b', body, 'c', cluster)
  if name then redis.call('SET', name, epoch .. ' ' .. last .. (content == '' and '' or ' ' .. content), 'PX', ttl + key_ttl) end
  return last
end

-- trim removes what exceeds the limits. Routers refuse a message that exceeds them alone.
local function trim()
  redis.call('PEXPIRE', KEYS[3], ttl)
  repeat
    local oldest, keep, done = redis.call('XRANGE', KEYS[3], '-', '+', 'COUNT', last - before + 1), nil, true
    local freed = 0
    for _, message in ipairs(oldest) do
      local offset, added = message[1]:match('(%d+)-(%d+)')
      done = last - offset < size and (bytes - freed <= max_bytes or last - offset == 0) and now - added < ttl * 1000
      if done then break end
      local key, body = message[2][2], message[2][4]
      if key ~= '' then removed[#removed + 1] = key end
      freed, keep = freed + #body + OVERHEAD, offset + 1
    end
    if keep then redis.call('XTRIM', KEYS[3], 'MINID', keep) end
    bytes = math.max(bytes - freed, 0)
  until done
end

-- A call can arrive long after its router has given up. Another site has acknowledged its
-- publishes, so they must not follow later ones. Routers treat the failure as a gap.
local LATE = 1000000
for i = 14, at - now > LATE and #ARGV or 0, 4 do
  if ARGV[i] ~= '' and not offset_of(ARGV[i]) then
    return redis.error_reply('LATE the history has later messages: the call was delayed, or the clocks of routers differ')
  end
end

for i = 12, #ARGV, 4 do
  local first, key, name = find(ARGV[i], ARGV[i + 3])
  local shared = offset_of(ARGV[i + 2])
  offsets[#offsets + 1] = shared or (first and -first) or (overtaken(ARGV[i + 2]) and 0) or add(key, name, ARGV[i + 1], ARGV[i + 3])
end
for field, record in pairs(latest) do redis.call('HSET', KEYS[1], field, record) end
if last > before then
  local trimmed, problem = pcall(trim)
  save()
  if not trimmed then error(problem) end
end
return respond(offsets, removed)
