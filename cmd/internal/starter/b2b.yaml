# Limits for a service whose customers are companies: per user, per company, and in total.
#
# A caller describes each request with attributes. These policies use:
#
#   route    the path, such as /v1/things
#   tenant   the company
#   user     the user within the company
#   tier     the company's plan: team (the default), business or enterprise
#
# After a change, run
#
#   drossel policy validate limits.yaml
#   drossel policy test limits_test.yaml
#
# To see which limits apply to a request, and why, run
#
#   drossel policy explain limits.yaml --attr tenant=acme --attr user=ann --attr route=/v1/things

version: 1 # of the file format

# Behind a gateway, tenant, user and tier come from API keys. Enable the line below, create keys with drossel api-key new,
# and for gateways other than Envoy run drossel serve --auth-attribute api_key=X-API-Key,api_key=Authorization
# api_keys: {}

# Never limited, because a denied health check takes a healthy server out of service.
exempt:
  - {route: [/healthz, /readyz]}

# A request that names no policy is decided by every policy whose `when` it matches, and by the policies in their `with`,
# each with its own key. All must admit it. If one denies, the others are not charged, so a user who is over their limit
# does not use up the company's.
policies:

  # Per user, so that one runaway script does not starve the user's colleagues.
  user:
    when: {user: present}
    key: [tenant, user] # user names are unique only within a company
    limits:
      - {rate: 10/s, burst: 20}
    tiers:
      enterprise: {limits: [{rate: 50/s, burst: 100}]}
    with: [tenant]

  # Per company: all of its users and machines together.
  tenant:
    when: {tenant: present}
    key: [tenant]
    limits: # for the team tier, and for companies without a tier
      - {name: second, rate: 30/s, burst: 60}
      - {name: day, quota: 100k/day, zone: UTC, overage: 10%} # admits 110,000; the last 10,000 are overage
    tiers: # these replace the limits above
      business:
        limits:
          - {name: second, rate: 150/s, burst: 300}
          - {name: day, quota: 1M/day, zone: UTC, overage: 10%}
      enterprise:
        limits:
          - {name: second, rate: 1000/s, burst: 2000}
    overrides: # contractual limits for individual companies, regardless of tier
      acme:
        limits:
          - {name: second, rate: 3000/s, burst: 6000}
    with: [all]

  # Exports are expensive, so they are paced at two a second per company. A request is told how long to wait, up to five
  # seconds, and is denied beyond that.
  export:
    when: {tenant: present, route: "/v1/export*"}
    key: [tenant]
    limits:
      - {algorithm: pacer, rate: 2/s, max_wait: 5s}

  # The total capacity of the servers. The policy has no key, so all companies share one bucket, and it has no `when`, so
  # it applies to every request.
  all:
    key: []
    limits:
      - {rate: 10k/s, burst: 20k}
