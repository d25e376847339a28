-- The first part of each script: it finds the history of a topic, or begins one.
-- docs/upgrading.md describes the format.
-- KEYS: 1 meta; 2 head; 3 messages
-- ARGV: 1 the head that the caller received last, or ""; 2 epoch for a new history; 3 time in us;
--       4 ttl of messages and 5 of the head, in ms; 6 cluster; 7 "INFO", or "" if it is forbidden;
--       8 "true" if others may have appended after the head of the caller;
--       last: the time of this server in ms at which the caller gives up, or "" if TIME is forbidden
--
-- Redis checks maxmemory only until the first write of a script. So commands that need memory
-- come before DEL, XTRIM and PEXPIRE.
local FORMAT, HEAD, NO_INFO, OVERHEAD = '2', '^(%d+) (%d+) (%d+) (%w+) (%d+)$', '0', 256
local now, ttl, head_ttl, cluster = tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5]), ARGV[6]

-- A proxy or a paused server can keep a call until no router expects its effect any more.
local deadline, clock = tonumber(table.remove(ARGV)), ''
local reading = deadline and redis.pcall('TIME')
if reading and not reading.err then
  clock = ('%.0f'):format(reading[1] * 1000 + math.floor(reading[2] / 1000))
  if tonumber(clock) > deadline then return redis.error_reply('EXPIRED ' .. clock .. ' the call arrived after its deadline') end
end

local format, first_cluster, seen_run, seen_lua =
  unpack(redis.call('HMGET', KEYS[1], 'format', 'cluster', 'run:' .. cluster, 'lua:' .. cluster))
local stored = redis.call('GET', KEYS[2])
local epoch, last, at, server, bytes = (stored or ''):match(HEAD)
if (format and format ~= FORMAT) or (stored and not epoch) then
  return redis.error_reply('FORMAT the history has an unknown format, and was left unchanged: upgrade this router')
end
last, bytes = tonumber(last), tonumber(bytes)

-- The first cluster that uses a topic has the keys without a name. Messages name their
-- cluster too, because Redis can evict the meta key alone.
local unnamed = KEYS[1] == KEYS[2] .. ':meta'
if not first_cluster and unnamed then
  local message = redis.call('XREVRANGE', KEYS[3], '+', '-', 'COUNT', 1)[1]
  first_cluster = message and message[2][6] or cluster
  if first_cluster ~= cluster then
    redis.call('HSET', KEYS[1], 'format', FORMAT, 'cluster', first_cluster)
    redis.call('PEXPIRE', KEYS[1], head_ttl)
  end
end
if not first_cluster or (first_cluster == cluster) ~= unnamed then
  return redis.error_reply('ELSEWHERE the history of this cluster has other keys')
end

local function info(section)
  local text = ARGV[7] ~= '' and redis.pcall(ARGV[7], section)
  return type(text) == 'string' and text or ''
end
local function run_id() return info('server'):match('run_id:(%w+)') or '' end

local replication = info('replication')
local replid = (replication:match('master_replid:(%w+)') or NO_INFO):sub(1, 16)
-- Without INFO, the address of a Lua table identifies the process: the system randomizes it.
local lua = tostring(redis)

-- same_server returns whether there was no restart and no failover since the last call.
local function same_server()
  if replid == NO_INFO or server == NO_INFO then
    return seen_lua == lua or (not seen_lua and server ~= NO_INFO) -- format 1 has no address
  end
  -- The replication id also changes when the first replica connects. A promotion sets the second id.
  return server == replid or (replication:find('master_replid2:0+%s') and seen_run ~= '' and seen_run == run_id())
end

-- has_known returns whether the history contains the message that the caller received last,
-- or nil if this is unknown. After a failover, another message can have the same offset.
local function has_known()
  local known_epoch, known_last, known_at = ARGV[1]:match(HEAD)
  if known_epoch ~= epoch then return nil end
  local offset = tonumber(known_last)
  if offset == 0 or (offset == last and known_at == at) then return true end
  if offset >= last then return false end
  local message = redis.call('XRANGE', KEYS[3], known_last, known_last)[1]
  if not message then return nil end
  return message[1] == known_last .. '-' .. known_at
end

local function head() return ('%s %d %s %s %d'):format(epoch, last, at, server, bytes) end
local function save() redis.call('SET', KEYS[2], head(), 'PX', head_ttl) end

-- respond keeps the history alive. It always writes, so that a replica fails, and WAIT covers
-- everything that the script has read.
local function respond(first, second)
  redis.call('PEXPIRE', KEYS[2], head_ttl)
  if redis.call('PTTL', KEYS[1]) < head_ttl then redis.call('PEXPIRE', KEYS[1], head_ttl + 60000) end
  return {head(), replid .. ' ' .. lua, first, second, clock}
end

-- Another server may have had more messages. Then only a caller that knows the latest ones
-- can continue the history.
local continues = epoch and has_known()
if epoch and (continues == nil or (continues and ARGV[8] == 'true')) then continues = same_server() end
if not continues then
  redis.call('XLEN', KEYS[3]) -- fails if the key has another type
  epoch, last, at, bytes = ARGV[2], 0, ARGV[3], 0
end
if not continues or seen_lua ~= lua or (replid ~= NO_INFO and server ~= replid) then
  server = replid
  redis.call('HSET', KEYS[1], 'format', FORMAT, 'cluster', first_cluster)
  if not continues then redis.call('DEL', KEYS[3]) end
  save()
  redis.call('HSET', KEYS[1], 'run:' .. cluster, run_id(), 'lua:' .. cluster, lua)
end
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
