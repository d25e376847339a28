-- Removes all messages, and keeps the position and the idempotency keys. Only DEL frees their bytes for certain: XTRIM
-- merely flags an entry whose node has later ones. The head changes too, so short.lua trusts no earlier one.
head, saved = head:match('^(.+) %d+$') .. ' 0', true
call('DEL', KEYS[3])
call('SET', KEYS[2], head, 'PX', head_ttl_text)
-- Reads report this position, so that nobody takes the gap for a history that is too short.
call('HSET', KEYS[1], 'erased:' .. cluster, ('%s %d'):format(epoch, last))
