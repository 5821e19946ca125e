# Every field of the language, and most of the ways to write each.
version: 1
attributes: {ip: {ipv4: 32, ipv6: 64}, client: {ipv6: 56}, api_key: {hash: true}, plain: {hash: false}, none: {}}
api_keys: {attribute: api_key, required: true, shadow: false, keys: [{hash: 6ab9f1eb8f7d3388f4f9d586f66e99fd54080df2c446f0e58668b09c08a16dd0, user: ann, tenant: 7, tier: paid, addresses: [192.0.2.0/24, "::1"]}]}
customers: {attribute: tenant}
units: [requests, input_tokens, output_tokens]
prices: {by: model, "large-*": {input_tokens: 3, output_tokens: "15.25"}, 7: {images: 40k, above: 2},
  long: {input_tokens: 3, cache: {read: 0.3, write: 3.75, write_1h: 6}, above: {200k: {input_tokens: 6, cache: {read: 0.6}}},
    media: {image_output: 30}, tools: {web_search: 0.01},
    service_tiers: {flex: {input_tokens: 1.5, above: {128000: {input_tokens: 3}}}}},
  default: {input_tokens: 0.2, output_tokens: 0.0008}}
llm_proxy: {refuse_unknown_ids: true, refuse_unpriced: false, pause: partner,
  allowed_models: {default: [], tiers: {paid: ["*"]}, tenants: {7: [small-1]}, users: {}, keys: {}}}
exempt:
  - {route: [/healthz, /readyz]}
  - {ip: [10.0.0.0/8, "::1"], debug: true, code: 7, weight: 1.5, day: 2026-01-01}
tiers: [paid, 7, free]
policies:
  moved: {key: [user], redis_keys: ["rl:<user>"], unlimited: true}
  queued: {key: [], limits: [{rate: 5/s}], max_wait: 2s, fair_by: [tenant, "user|ip"], protect: false, tiers: {free: {share: 0.5, keep_back: 30%}}}
  login: {key: [user], limits: [{rate: 5/min}], block_for: 15m}
  partner: {key: [upstream, model], limits: [{rate: 5/s}], pausable: true}
  backend: {key: [model], protect: true}
  bounded: {key: [], protect: {in_flight: 1k, errors: 2.5%, breaker: 100%}}
  anonymous: {when: {user: absent}, key: [ip], limits: [{rate: 30/min}]}
  api:
    when: {user: present, route: "/v1/*", not: {method: [GET]}}
    key: [user]
    limits: [{rate: 20/s, burst: 40}, {rate: 10_000/h}]
    tiers:
      free: {limits: [{rate: 5/s}]}
      enterprise: {limits: [{rate: 2000/s, burst: 4_000}]}
      internal: {unlimited: true}
      7: {limits: [{rate: 7/s}]}
    overrides: {acme: {limits: [{rate: 10k/s}]}}
    with: [ceiling]
  search: {when: {route: /v1/search, not: [{user: root}, {ip: 10.0.0.0/8}]}, key: ["user|ip"], limits: [{rate: 2/s}]}
  llm:
    when: {route: "/v1/chat/*"}
    key: [tenant, model]
    on_missing: deny
    limits:
      - {name: in, unit: input_tokens, rate: 200k/min}
      - {name: out, unit: output_tokens, rate: 40k/min}
      - {name: big, unit: output_tokens, rate: 5k/min, when: {model: "large-*"}}
  spend:
    when: {route: "/v1/chat/*"}
    key: [tenant]
    on_missing: skip
    cost: {unit: output_tokens, by: model, weights: {"large-*": 20, "huge": 1k}, default: 1}
    limits: [{unit: output_tokens, quota: 10M/month, zone: Europe/Berlin, overage: 20%}]
  trial: {when: {}, key: [api_key], on_missing: refuse, shadow: true, limits: [{rate: 1/s}]}
  ceiling: {when: {route: none}, key: [], limits: [{rate: 50_000/s, shadow: True}]}
  everything: {key: [], unlimited: true, with: []}
  nothing: {key: [], unlimited: false, limits: [{rate: 0/s, burst: 0}]}
  mail: {key: [domain], limits: [{algorithm: pacer, rate: 5/s, max_wait: 2s, max_queue: 10}, {algorithm: pacer, rate: 6/s, max_wait: 0}]}
  windows:
    key: [k]
    limits:
      - {algorithm: token_bucket, rate: 10/250ms, burst: 10k}
      - {algorithm: sliding_window, rate: 3/d}
      - {algorithm: first_hit_window, rate: 3/2h}
      - {algorithm: fixed_window, rate: 3/week, burst: 0}
      - {algorithm: calendar, quota: 4/year}
      - {algorithm: pacer, rate: 7/min, burst: "0"}
  direct:
    key: []
    consistency: direct
    on_unreachable: deny
    on_owner_loss: empty
    limits: [{rate: 5/min}, {rate: 6/min, consistency: leased, on_unreachable: allow, on_owner_loss: full}]
  sampled: {key: [], consistency: leased, on_unreachable: local, on_owner_loss: replica, sample: 2.5%, limits: [{rate: 1M/30d, sample: "2.5%"}]}
  capped: {key: [tenant], consistency: strict, strict: {shards: 4, prefetch: "1k", wait_replicas: 1, store: exact}, limits: [{quota: 10M/month}]}
  counted: {key: [tenant], consistency: strict, strict: {store: approximate}, limits: [{algorithm: fixed_window, rate: 5k/min, consistency: strict}]}
  budget: {key: [user], cost: {after: true, estimate: {output_tokens: 500}}, limits: {output_tokens: 5k/day}}
  reserved: {key: [user], cost: {estimate: "1k", by: model, weights: {x: 2}}, limits: {requests: 5k/day}}
  money: {key: [user], limits: {price: 2_000.50/month}, tiers: {free: {limits: {price: 0.5 per Month}}, big: {limits: {price: {quota: 9k/month, overage: 10%}}}}}
  moneys: {key: [user], limits: [{unit: price, rate: 0.25/min, burst: 1.5}, {unit: price, quota: 25/day}]}
  burst: {key: [user], limits: {price: {rate: 0.25/min, burst: 1.5, when: {model: x}}}}
  mapped:
    key: [user]
    limits: {requests: 10/s, input_tokens: {rate: 5k/min, burst: 9k, when: {model: "large-*"}}, images: 3/month, in_flight: 50, calls: 5 per Day}
    tiers: {free: {limits: {requests: 5/s, in_flight: "2", images: {overage: 20%}, input_tokens: {algorithm: pacer, max_wait: 2s}}}}
    overrides: {ann: {limits: {in_flight: {in_flight: 7, on_unreachable: deny}}}, bob: {limits: [{name: in_flight, in_flight: 9}]}}
  calls: {key: [], limits: [{in_flight: 1k, unit: requests, consistency: direct, shadow: true}, {name: large, in_flight: 3, when: {model: large}}]}
  units:
    key: [k]
    limits:
      - {rate: 10/minute}
      - {rate: 11 per minute}
      - {rate: 12 / 5 Mins}
      - {rate: 13/7 days}
      - {rate: 14/ 2hrs}
      - {rate: 15/sec}
      - {quota: 16 per Month}
      - {quota: 17 / years}
      - {quota: 18/wk}
      - {algorithm: pacer, rate: 19/msec, max_wait: 2 seconds}
  prepaid:
    key: [k]
    limits:
      - {credits: 5, notify_below: 2}
