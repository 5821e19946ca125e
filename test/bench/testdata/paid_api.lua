-- The limits of paid_api.yaml. KEYS: the API key's record, the address. ARGV: the month.
-- Returns {HTTP status, limit, remaining, seconds until reset}, of the tighter rate.
local customer = redis.call('HMGET', KEYS[1], 'user', 'tenant', 'tier')
local user, tenant, tier = customer[1], customer[2], customer[3]
if not user then
  return {401, 0, 0, 0}
end

local minute, address_rate, user_rate, quota = 60000, 600, 600, 1000000
if tier == 'pro' then
  user_rate, quota = 6000, 10000000
end

-- A rate is stored as the millisecond at which its bucket is full again (GCRA).
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local user_key, quota_key = 'user:' .. user, 'quota:' .. ARGV[1] .. ':' .. tenant
local state = redis.call('MGET', KEYS[2], user_key, quota_key)
local address_full = math.max(tonumber(state[1]) or 0, now) + minute / address_rate
local user_full = math.max(tonumber(state[2]) or 0, now) + minute / user_rate

local rate, reset = address_rate, address_full - now
if user_full > address_full then
  rate, reset = user_rate, user_full - now
end
if reset > minute or (tonumber(state[3]) or 0) >= quota then
  return {429, rate, 0, math.ceil(reset / 1000)}
end

redis.call('SET', KEYS[2], address_full, 'EX', '60')
redis.call('SET', user_key, user_full, 'EX', '60')
redis.call('HINCRBY', 'usage', tenant, '1')
local used = redis.call('INCR', quota_key)
if used == quota * 0.8 or used == quota then
  redis.call('RPUSH', 'notifications', quota_key .. ':' .. used)
end
return {200, rate, math.floor((minute - reset) * rate / minute), math.ceil(reset / 1000)}
