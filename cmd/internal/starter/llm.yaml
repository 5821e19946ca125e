# Limits for a gateway to language models.
#
# A caller describes each request with attributes, and with its cost in each unit.
# These policies use the attributes
#
#   route    the path, such as /v1/chat/completions
#   tenant   the customer
#   model    the requested model, such as small-3 or large-1
#   tier     the customer's plan
#
# and the units input_tokens and output_tokens. The output is known only afterwards, so reserve tokens before the request
# and settle the actual usage (drossel reserve --help). The Go package transport/llm does that for a whole gateway,
# and so does drossel serve --llm-proxy. nginx, Envoy and the like cannot: they see neither the model nor the tokens.
#
# After a change, run
#
#   drossel policy validate limits.yaml
#   drossel policy test limits_test.yaml
#
# To see which limits apply to a request, and why, run
#
#   drossel policy explain limits.yaml --attr tenant=acme --attr model=small-3 --attr route=/v1/chat/completions --costs input_tokens=800

version: 1 # of the file format

# The units to count. A request states its cost in each, and an omitted unit costs nothing. The unit `requests` always
# costs one.
units: [requests, input_tokens, output_tokens]

# Prices per million tokens, by model. Replace them with your own. The most specific pattern wins. Unlisted models are
# charged the `default`, so that nothing is free by mistake.
prices:
  "small-*": {input_tokens: 0.2, output_tokens: 0.8}
  "large-*": {input_tokens: 3, output_tokens: 15}
  default: {input_tokens: 1, output_tokens: 5}

# Never limited, because a denied health check takes a healthy gateway out of service.
exempt:
  - {route: [/healthz, /readyz]}

# A request that names no policy is decided by every policy whose `when` it matches. All must admit it. If one denies,
# the others are not charged, so a customer who is out of requests keeps their tokens.
policies:

  # Requests per customer, of any kind: a burst of 60, and 600 a minute.
  requests:
    when: {route: "/*"}
    key: [tenant]
    on_missing: deny # deny requests without a tenant
    limits:
      - {rate: 600/min, burst: 60}

  # Tokens per customer and model. Input and output have separate limits, because they put a different load on the
  # servers.
  tokens:
    when: {model: present} # in every API: chat, responses, embeddings, Anthropic's messages, Gemini
    key: [tenant, model] # each model has its own buckets
    on_missing: deny
    limits:
      - {name: in, unit: input_tokens, rate: 200k/min}
      - {name: out, unit: output_tokens, rate: 40k/min}
      - {name: out-large, unit: output_tokens, rate: 5k/min, when: {model: "large-*"}} # a lower limit for large models
      - {name: calls, in_flight: 50} # concurrent requests; counts those that reserve tokens
    with: [spend] # the spend policy applies too

  # Spending per customer and calendar month, at the prices above. Both input and output count.
  spend:
    when: {route: "/*"}
    key: [tenant]
    on_missing: deny
    limits: # 2,000 as agreed, up to 2,400 as overage, then denied until the first of the month
      price: {quota: 2000/month, zone: Europe/Berlin, overage: 20%}
    tiers: # changes to the limits above
      trial: {limits: {price: {quota: 20/month, overage: 0%}}}
