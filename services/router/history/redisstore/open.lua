-- Finds the history of a topic, or begins one. docs/decisions/stored-formats.md describes the format.
-- KEYS: 1 meta; 2 head; 3 messages
-- ARGV: 1 continues with the packed values of Store.header in scripts.go
--
-- Redis checks maxmemory only until the first write of a script. So commands that need memory
-- come before DEL, XTRIM and PEXPIRE.
local FORMAT, OVERHEAD = '2', 256
local now, now_text, -- in us
  ttl, head_ttl, head_ttl_text, -- of the messages and of the head, in ms
  cluster, info_command, new_epoch,
  proof, -- what the head of the caller proves: see the constants in scripts.go
  age, -- of that head, in us
  loss_age, -- of the latest message that the caller has acknowledged and Redis has lost, in ms; -1 without a loss
  head, epoch, last, at, server, bytes, -- the head that the caller received last, or "", and its parts
  unread = struct.unpack('<dsddsssssddssdssd', ARGV[1], unread)

local meta = call('HMGET', KEYS[1], 'format', 'cluster', 'lua:' .. cluster)
local format, first_cluster, seen_lua = meta[1], meta[2], meta[3]
local stored, known_epoch, known_last, known_at = call('GET', KEYS[2]), epoch, last, at
local unchanged = stored == head and head ~= ''
if not unchanged then
  head, epoch, last, at, server, bytes = stored, (stored or ''):match('^(%d+) (%d+) (%d+) (%w+) (%d+)$')
  last, bytes = tonumber(last), tonumber(bytes)
end
if (format and format ~= FORMAT) or (stored and not epoch) then
  return redis.error_reply('FORMAT the history has an unknown format, and was left unchanged: upgrade this router')
end

-- The first cluster that uses a topic has the keys without a name. Messages name their
-- cluster too, because Redis can evict the meta key alone.
local unnamed = KEYS[1] == KEYS[2] .. ':meta'
local newest = not first_cluster and unnamed and call('XREVRANGE', KEYS[3], '+', '-', 'COUNT', '1')
if newest then
  first_cluster = newest[1] and newest[1][2][6] or cluster
  if first_cluster ~= cluster then
    call('HSET', KEYS[1], 'format', FORMAT, 'cluster', first_cluster)
    call('PEXPIRE', KEYS[1], head_ttl_text)
  end
end
if not first_cluster or (first_cluster == cluster) ~= unnamed then
  return redis.error_reply('ELSEWHERE the history of this cluster has other keys')
end

-- The response has the head, the clock, and the server: its replication id if the call has read it, a space, and
-- the process. The next part adds offsets and texts.
local response, saved = {'', clock, ' ' .. lua}, false

if not (unchanged and proof == 'server' and seen_lua == lua and loss_age < 0) then
  local NO_INFO = '0'

  -- info returns the first characters of a field of INFO, and the whole section.
  local function info(section, field, length)
    local text = info_command ~= '' and redis.pcall(info_command, section)
    if type(text) ~= 'string' then return nil end
    local _, colon = text:find(field, 1, true)
    return colon and text:match('^%w+', colon + 1):sub(1, length), text
  end
  local replid, replication = info('replication', 'master_replid:', 16)
  replid = replid or NO_INFO

  -- same_server returns whether there was no restart and no failover since the last call.
  local function same_server()
    if replid == NO_INFO or server == NO_INFO then
      return seen_lua == lua or (not seen_lua and server ~= NO_INFO) -- format 1 has no address
    end
    -- The replication id also changes when the first replica connects. A promotion sets the second id.
    return server == replid or (replication:find('master_replid2:0+%s') and
      call('HMGET', KEYS[1], 'run:' .. cluster)[1] == info('server', 'run_id:'))
  end

  -- has_known returns whether the history contains the message that the caller received last,
  -- or nil if this is unknown. After a failover, another message can have the same offset.
  local function has_known()
    if known_epoch ~= epoch then return nil end
    if known_last == 0 or (known_last == last and known_at == at) then return true end
    if known_last >= last then return false end
    local offset = ('%d'):format(known_last)
    local message = call('XRANGE', KEYS[3], offset, offset)[1]
    if not message then return nil end
    return message[1] == offset .. '-' .. known_at
  end

  -- began_after_loss returns whether this history is younger than the lost messages. Its clients have then fetched
  -- their state after these were published. The two ages come from different clocks, but each from a single one.
  local function began_after_loss()
    local began = call('HMGET', KEYS[1], 'began:' .. cluster)[1] or ''
    local began_epoch, began_clock, began_lua = began:match('^(%d+) ([1-9]%d*) (.+)$')
    return began_epoch == epoch and began_lua == lua and clock >= began_clock + 0 and clock - began_clock < loss_age
  end

  -- Another server may have had more messages. Then only a caller that knows the latest ones
  -- can continue the history.
  local continues = epoch and has_known()
  if epoch and (continues == nil or (continues and proof == 'own')) then continues = same_server() end
  if continues and proof == 'replicated' and not same_server() then
    continues = ((info('server', 'uptime_in_seconds:') or 0) - 1) * 1000000 >= age -- Redis may round it up
  end
  -- After a loss, neither the epoch nor the offset says anything: another owner may have continued without the
  -- lost messages, or have begun a history while the caller still appended to an old primary.
  if continues and loss_age >= 0 then continues = began_after_loss() end
  if not continues then
    if not newest then call('XLEN', KEYS[3]) end -- both commands fail if the key has another type
    epoch, last, at, bytes = new_epoch, 0, now_text, 0
  end
  if not continues or seen_lua ~= lua or (replid ~= NO_INFO and server ~= replid) then
    server = replid
    if continues then
      call('HSET', KEYS[1], 'format', FORMAT, 'cluster', first_cluster)
    else
      local began = ('%s %d %s'):format(epoch, clock, lua)
      call('HSET', KEYS[1], 'format', FORMAT, 'cluster', first_cluster, 'began:' .. cluster, began)
      call('DEL', KEYS[3])
    end
    head, saved = ('%s %d %s %s %d'):format(epoch, last, at, server, bytes), true
    call('SET', KEYS[2], head, 'PX', head_ttl_text)
    call('HSET', KEYS[1], 'run:' .. cluster, info('server', 'run_id:') or '', 'lua:' .. cluster, lua)
  end
  response[3] = replid .. ' ' .. lua
end

