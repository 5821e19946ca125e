# Tests for limits.yaml. Run them after every change: drossel policy test limits_test.yaml
#
# Each case starts with full buckets, at the time `start`. A step sends its request `times` times, beginning `at` an
# offset, all at once or spaced by `every`, and checks `expect`. The clock is virtual, so a day takes no time.

policies: limits.yaml
start: 2026-03-02T09:00:00Z

cases:
  - name: an anonymous client gets ten at once, and then one every two seconds
    attributes: {ip: 192.0.2.1, route: /v1/things}
    steps:
      - {times: 12, expect: {allowed: 10}}
      - {expect: {allowed: false, policy: anonymous, retry_after: 2s}}
      - {at: 2s, expect: {allowed: true, remaining: 0}}
      - {at: 10min, times: 12, expect: {allowed: 10}}

  - name: addresses have separate limits
    attributes: {route: /v1/things}
    steps:
      - {attributes: {ip: 192.0.2.1}, times: 11, expect: {allowed: 10}}
      - {attributes: {ip: 192.0.2.2}, expect: {allowed: true, remaining: 9}}

  - name: all addresses of one IPv6 network are one client
    attributes: {route: /v1/things}
    steps:
      - {attributes: {ip: "2001:db8:1:2::1"}, times: 10, expect: {allowed: true}}
      - {attributes: {ip: "2001:db8:1:2::2"}, expect: {allowed: false, policy: anonymous}}
      - {attributes: {ip: "2001:db8:1:3::1"}, expect: {allowed: true}}

  - name: a free user gets ten at once, and five a second
    attributes: {user: ann, ip: 192.0.2.1, route: /v1/things}
    steps:
      - {times: 11, expect: {allowed: 10}}
      - {at: 1s, times: 6, expect: {allowed: 5, policy: user, limit: second, retry_after: 200ms}}

  - name: a free user gets 5,000 a day, until midnight
    attributes: {user: ann, ip: 192.0.2.1, route: /v1/things}
    steps:
      - {every: 1s, times: 5000, expect: {allowed: true}}
      - {at: 2h, expect: {allowed: false, policy: user, limit: day, retry_after: 13h}}
      - {at: 2026-03-03T00:00:00Z, expect: {allowed: true}}

  - name: a pro user gets fifty a second
    attributes: {user: bob, tier: pro, ip: 192.0.2.1, route: /v1/things}
    steps:
      - {times: 101, expect: {allowed: 100}}
      - {at: 1s, times: 60, expect: {allowed: 50}}

  - name: staff is not limited, but the service is
    attributes: {user: eve, tier: staff, ip: 192.0.2.1, route: /v1/things}
    steps:
      - {times: 500, expect: {allowed: true, policy: service}}

  - name: an address gets five login attempts a minute, whoever the user is
    attributes: {ip: 192.0.2.1, route: /v1/login}
    steps:
      - {times: 6, expect: {allowed: 5, policy: login}}
      - {attributes: {user: ann}, expect: {allowed: false, policy: login}}
      - {at: 1min, expect: {allowed: true}}

  - name: another spelling of the route gives no extra attempts
    attributes: {ip: 192.0.2.1}
    steps:
      - {attributes: {route: /v1/login}, times: 5, expect: {allowed: true}}
      - {attributes: {route: /v1/login/}, expect: {allowed: false, policy: login}}
      - {attributes: {route: /V1/Login}, expect: {allowed: false, policy: login}}
      - {attributes: {route: /v1/login;a=b}, expect: {allowed: false, policy: login}}
      - {attributes: {route: /v1/login.json}, expect: {allowed: false, policy: login}}
      - {attributes: {route: /v1/logins}, expect: {allowed: true}}

  - name: searches would be limited outside shadow mode
    attributes: {user: bob, tier: pro, ip: 192.0.2.1, route: /v1/search}
    steps:
      - {times: 2, expect: {allowed: true, shadow_denied: false}}
      - {expect: {allowed: true, shadow_denied: true}}

  - name: probes are never limited
    attributes: {ip: 192.0.2.1, route: /healthz}
    steps:
      - {times: 1000, expect: {allowed: true, decided_by: exempt}}

  - name: a request without a user or an address is refused
    attributes: {route: /v1/things}
    steps:
      - {expect: {refused: attribute "ip" is absent}}
