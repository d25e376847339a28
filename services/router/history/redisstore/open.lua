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
