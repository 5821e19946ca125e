# The policy of BenchmarkPaidAPI. paid_api.lua enforces the same limits in Redis.
version: 1
api_keys: {required: true}
attributes:
  ip: {ipv4: 32, ipv6: 64}
policies:
  address:
    key: [ip]
    limits: {requests: 600/min}
  user:
    key: [user]
    limits: {requests: 600/min}
    tiers:
      pro: {limits: {requests: 6000/min}}
  plan:
    key: [tenant]
    limits: [{name: month, quota: 1M/month, notify: [80%, 100%]}]
    tiers:
      pro: {limits: {month: {quota: 10M/month}}}
    usage: true
