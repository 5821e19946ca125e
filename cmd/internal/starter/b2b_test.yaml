# Tests for limits.yaml. Run them after every change: drossel policy test limits_test.yaml
#
# Each case starts with full buckets, at the time `start`. A step sends its request `times` times, beginning `at` an
# offset, all at once or spaced by `every`, and checks `expect`. The clock is virtual, so a day takes no time.

policies: limits.yaml
start: 2026-03-02T09:00:00Z

cases:
  - name: a user gets twenty at once, and ten a second
    attributes: {tenant: globex, user: ann, route: /v1/things}
    steps:
      - {times: 21, expect: {allowed: 20}}
      - {at: 1s, times: 11, expect: {allowed: 10, policy: user, retry_after: 100ms}}

  - name: a user over their limit does not use up the company's
    attributes: {tenant: globex, route: /v1/things}
    steps:
      - {attributes: {user: ann}, times: 100, expect: {allowed: 20, policy: user}}
      - {policy: tenant, cost: 0, expect: {allowed: true, limit: second, remaining: 40}}

  - name: users share their company's limit
    attributes: {tenant: globex, route: /v1/things}
    steps:
      - {attributes: {user: ann}, times: 20, expect: {allowed: true}}
      - {attributes: {user: bob}, times: 20, expect: {allowed: true}}
      - {attributes: {user: eve}, times: 20, expect: {allowed: true}}
      - {attributes: {user: joe}, expect: {allowed: false, policy: tenant, limit: second}}
      - {attributes: {user: ann, tenant: initech}, expect: {allowed: true}}

  - name: a company gets 100,000 a day plus 10% overage, and the quota resets
    attributes: {tenant: globex}
    steps:
      - {policy: tenant, cost: 30, every: 1s, times: 3333, expect: {allowed: true, overage: false}}
      - {at: 1h, policy: tenant, cost: 30, every: 1s, times: 333, expect: {allowed: true, overage: true}}
      - {at: 2h, policy: tenant, cost: 30, expect: {allowed: false, limit: day, retry_after: 13h}}
      - {at: 2026-03-03T00:00:00Z, policy: tenant, cost: 30, expect: {allowed: true, overage: false}}

  - name: a higher tier gets a larger burst
    attributes: {tenant: globex}
    steps:
      - {policy: tenant, attributes: {tier: business}, times: 301, expect: {allowed: 300, limit: second}}
      - {policy: tenant, attributes: {tenant: initech, tier: enterprise}, times: 2001, expect: {allowed: 2000}}

  - name: a company with a contract gets its override
    attributes: {tenant: acme, route: /v1/things}
    steps:
      - {times: 6001, expect: {allowed: 6000, policy: tenant}}
      - {at: 1s, times: 3001, expect: {allowed: 3000}}

  - name: exports are paced
    attributes: {tenant: globex, route: /v1/export/2026}
    steps:
      - {expect: {allowed: true, wait: 0s}}
      - {expect: {allowed: true, policy: export, wait: 500ms}}
      - {times: 9, expect: {allowed: true, wait: 5s}}
      - {expect: {allowed: false, policy: export, retry_after: 500ms}}

  - name: a user without a company is refused
    attributes: {user: ann, route: /v1/things}
    steps:
      - {expect: {refused: attribute "tenant" is absent}}

  - name: probes are never limited
    attributes: {route: /healthz}
    steps:
      - {times: 1000, expect: {allowed: true, decided_by: exempt}}
