# The routes of the HTTP API; see doc.go. The generator adds roles, and the errors of access control.
# {$ref: ~Name} refers to a schema in schemas.yaml.

info:
  title: Drossel HTTP API
  version: v1
  description: |
    Drossel is a distributed rate limiter. Any node of a cluster serves this API.

    A denial is a normal response with status 200, except at `/v1/auth`. Errors have the body `ErrorResponse`.
    An unknown path returns 404, and an unsupported method 405 with an `Allow` header.

    Request bodies under `/v1/` are parsed strictly: unknown or duplicate fields, invalid UTF-8 and trailing data are
    errors. `null` means that a field is absent, and integers may be sent as strings. Checks and reservations ignore
    the `Content-Type`. All other requests with a body need `application/json`.

    Newer versions may add response fields and enumeration values, so ignore those that you do not know.

    Each operation names the roles that may call it. No access token is needed on a loopback listener, or while
    the daemon has no tokens. With `--admin`, that address serves the operations of the roles `read` and `admin`,
    and `--http` those of the role `check`.

tags:
  - {name: Checks, description: Decide whether a request may proceed.}
  - {name: Reservations, description: Limit requests whose cost is known only when they end.}
  - {name: Policies, description: Inspect and change the policies of the cluster.}
  - {name: Overrides, description: Give single keys other limits than their policy does.}
  - {name: Customers, description: "Manage API keys, inspect usage and denials, and erase customer data."}
  - {name: Enforcement, description: Turn limits off for a while.}
  - {name: Breakers, description: Deny all requests of a policy.}
  - {name: Blocks, description: Deny all requests from an address or a network.}
  - {name: Access, description: Manage access tokens and read the audit log.}
  - {name: Cluster, description: Inspect and operate the cluster.}
  - {name: Monitoring, description: "Health checks, metrics and this description."}
  - {name: Dashboard, description: The dashboard and its data. These routes may change with any version.}

security_schemes:
  bearer: {type: http, scheme: bearer, description: "An access token, which starts with `drossel_`."}
  header:
    type: apiKey
    in: header
    name: X-Drossel-Token
    description: The same token, for gateways that forward the `Authorization` header of their clients.

errors:
  400: "`invalid_argument`: the request is invalid. The message names the problem."
  401: "`unauthenticated`: the access token is missing, unknown, expired or revoked."
  403: "`permission_denied`: the token or the listener does not permit this request."
  404: "`not_found`: the policy or other named object does not exist."
  409: "`conflict`: the state of the cluster does not permit the change."
  413: "`too_large`: the body exceeds the size limit."
  415: "`unsupported_media_type`: the `Content-Type` is not `application/json`."
  500: "`internal`: an unexpected error. The node's log has the details."
  503: "`unavailable`, `deadline_exceeded` or `cancelled`: the node cannot answer now. Try another node."

shared:
  - &reason
    name: X-Drossel-Reason
    in: header
    description: The reason for the change, for the audit log. It is truncated to 500 bytes.
    schema: {type: string}
  - &policy {name: policy, in: path, required: true, description: The policy name., schema: {type: string}}
  - &key
    name: key
    in: path
    required: true
    description: The percent-encoded key. For a key with several parts, append one path segment per further part.
    schema: {type: string}
  - &after {name: after, in: query, description: The `next` value of the previous page., schema: {type: string}}
  - &most {name: most, in: query, description: The page size., schema: {type: integer, minimum: 1, maximum: 1000}}
  - &deny
    name: deny
    in: query
    description: Respond with 403 to every denial, for nginx. `X-RateLimit-Status` has the original status.
    schema: {type: integer, enum: [403]}
  - &wait
    name: wait
    in: query
    description: Deny a request instead of holding it in a queue or pacer.
    schema: {type: integer, enum: [0]}
  - &identity
    name: identity
    in: query
    description: Return the owner of the request's API key in the headers of an admission.
    schema: {type: integer, enum: [1]}
  - &method {name: X-Forwarded-Method, in: header, description: The attribute `method`., schema: {type: string}}
  - &host {name: X-Forwarded-Host, in: header, description: The attribute `host`., schema: {type: string}}
  - &uri {name: X-Forwarded-Uri, in: header, description: Its path is the attribute `route`., schema: {type: string}}
  - &path
    name: path
    in: path
    required: true
    description: The client's path, which is the attribute `route`. It may be empty, or have several segments.
    schema: {type: string}
  - &for
    name: X-Forwarded-For
    in: header
    description: The source of the attribute `ip`. See `--trusted-proxies` and `--trusted-networks`.
    schema: {type: string}
  - &limitHeaders
    RateLimit: {description: The remaining quota. `--headers` selects these fields., schema: {type: string}}
    RateLimit-Policy: {description: The quota and its window., schema: {type: string}}
    X-RateLimit-Limit: {description: The size of the limit., schema: {type: integer}}
    X-RateLimit-Remaining: {description: The remaining tokens., schema: {type: integer}}
    X-RateLimit-Reset: {description: Seconds until the limit has refilled., schema: {type: integer}}
  - &denialHeaders
    <<: *limitHeaders
    Retry-After: {description: Seconds to wait. Absent if waiting cannot help., schema: {type: integer}}
    X-RateLimit-Denial: {description: The ID for `/v1/why`., schema: {type: string}}
  - &problem {application/problem+json: {schema: {$ref: ~Problem}}}
  - &authResponses
    "200":
      description: The request is allowed, or could not be decided and fails open by `--auth-fail`.
      headers:
        <<: *limitHeaders
        X-Drossel-User: {description: With `identity=1`. Empty without a verified API key., schema: {type: string}}
        X-Drossel-Tenant: {description: With `identity=1`. Empty without a verified API key., schema: {type: string}}
        X-Drossel-Tier: {description: With `identity=1`. Empty without a verified API key., schema: {type: string}}
        X-Forwarded-Host: {description: With `identity=1`. Repeats the header of the request., schema: {type: string}}
    "400": {description: An attribute of the key is missing or malformed., content: *problem}
    "401": {description: The client's API key is not valid., headers: *denialHeaders, content: *problem}
    "403":
      description: A denial or error with `deny=403`. With `application/json`, this listener does not serve checks.
      headers:
        <<: *denialHeaders
        X-RateLimit-Status: {description: The status that the client should get., schema: {type: integer}}
      content: &problemOrError {<<: *problem, application/json: {schema: {$ref: ~ErrorResponse}}}
    "404": {description: The policy does not exist., content: *problem}
    "429": {description: A limit or a queue denied the request., headers: *denialHeaders, content: *problem}
    "500":
      description: The gateway's access token is missing or wrong, or it fails open on requests that need an API key.
      headers:
        X-Drossel-Refused: {description: Why the gateway's access token was rejected., schema: {type: string}}
      content: *problem
    "503":
      description: A breaker or a protected backend denied the request, or there was no decision and it fails closed.
      headers: *denialHeaders
      content: *problemOrError
  - &text {schema: {type: string}}

operations:
  POST /v1/check:
    id: check
    tag: Checks
    summary: Check a request
    description: Decides one request, and consumes its cost if it is allowed. The body may have up to 64 KiB.
    parameters:
      - &prefer
        name: Prefer
        in: header
        schema: {type: string, examples: ["independent, reservation"]}
        description: >-
          `independent` decides each item of a batch like a single check. `reservation` leaves a check with `http`
          undecided if it needs a concurrency slot, and `slot` one without. `stream` asks for the field of that name.
    body: CheckRequest
    returns: Decision
    errors: [400, 404, 413]
  POST /v1/wait:
    id: wait
    tag: Checks
    summary: Check a request, waiting in its queue
    description: Like `/v1/check`, but without `max_wait` the request waits as long as its policies allow.
    body: CheckRequest
    returns: Decision
    errors: [400, 404, 413]
  POST /v1/pause:
    id: pause
    tag: Checks
    summary: Pause a key
    description: All nodes deny the key with the refusal `paused`. A running pause is only ever extended, and a reset lifts it.
    body: PauseRequest
    returns: PauseResult
    errors: [400, 404, 413, 415]
  POST /v1/check_batch:
    id: checkBatch
    tag: Checks
    summary: Check several requests
    description: >-
      Decides each check independently, and responds when all are decided. The body may have up to 1 MiB. A check with
      `http` that may wait in a queue is not decided, and gets the error `unavailable`: send it alone.
    parameters: [*prefer]
    body: BatchRequest
    returns: BatchResponse
    errors: [400, 413]
  GET /v1/stream:
    id: stream
    tag: Checks
    summary: Open a stream of checks
    description: >-
      With the header `Upgrade: drossel-checks`, the connection then carries calls of `/v1/check` as lines. The manual
      has the protocol. A node that is not ready responds with 503.
    responses:
      "101": {description: The connection is a stream.}
    errors: [400, 503]
  GET /v1/auth:
    id: auth
    tag: Checks
    summary: Check a request for a gateway
    description: >-
      Forward authentication for nginx, Caddy, HAProxy and Traefik. All matching policies apply. Every HTTP method is
      accepted, and the body is ignored. `--auth-attribute` reads further attributes from headers.
    daemon_only: true
    parameters: [*deny, *wait, *identity, *method, *host, *uri, *for]
    responses: *authResponses
  GET /v1/auth/{policy}:
    id: authByPolicy
    tag: Checks
    summary: Check a request for a gateway against one policy
    description: Like `/v1/auth`, but the named policy applies.
    daemon_only: true
    parameters: [*policy, *deny, *wait, *identity, *method, *host, *uri, *for]
    responses: *authResponses
  GET /v1/auth/matching/{path}:
    id: authWithPath
    tag: Checks
    summary: Check a request for a gateway that appends its path
    description: >-
      Like `/v1/auth?wait=0&identity=1`, for the `ExternalAuth` filter of Kubernetes' Gateway API. The attributes
      `method` and `host` are those of this request. The query is ignored.
    daemon_only: true
    parameters: [*path, *for]
    responses: *authResponses
  GET /v1/auth/named/{policy}/{path}:
    id: authByPolicyWithPath
    tag: Checks
    summary: Check a request for a gateway that appends its path, against one policy
    description: Like `/v1/auth/matching/{path}`, but the named policy applies.
    daemon_only: true
    parameters: [*policy, *path, *for]
    responses: *authResponses

  POST /v1/reserve:
    id: reserve
    tag: Reservations
    summary: Reserve tokens
    description: Holds tokens and concurrency slots for a request. It is idempotent only with a `request_id`.
    daemon_only: true
    body: ReserveRequest
    returns: Reservation
    errors: [400, 404, 413]
  POST /v1/begin:
    id: begin
    tag: Reservations
    summary: Begin a reserved request
    description: >-
      Reports that the request is sent to its backend. Do not send it if the response is a denial. Idempotent.
    daemon_only: true
    body: BeginRequest
    returns: Reservation
    errors: [400, 404, 413]
  POST /v1/extend:
    id: extend
    tag: Reservations
    summary: Extend a reservation
    description: Raises the reserved amounts to new totals. Idempotent.
    daemon_only: true
    body: ExtendRequest
    returns: Reservation
    errors: [400, 404, 413]
  POST /v1/settle:
    id: settle
    tag: Reservations
    summary: Settle a reservation
    description: Charges the actual usage and releases the rest. Idempotent.
    daemon_only: true
    body: SettleRequest
    returns: Settlement
    errors: [400, 404, 413]
  POST /v1/cancel:
    id: cancel
    tag: Reservations
    summary: Cancel a reservation
    description: Releases everything that was reserved. Idempotent.
    daemon_only: true
    body: CancelRequest
    returns: Empty
    errors: [400, 404, 413]

  GET /v1/policies:
    id: getPolicies
    tag: Policies
    summary: Get the policies
    parameters:
      - name: number
        in: query
        description: A policy revision. The default is the policies in force.
        schema: {type: integer, minimum: 1}
    returns: PolicyResponse
    errors: [400, 404]
  GET /v1/policies/history:
    id: listPolicyRevisions
    tag: Policies
    summary: List the policy revisions
    returns: PolicyHistory
  POST /v1/policies/explain:
    id: explain
    tag: Policies
    summary: Explain which policies apply to a request
    description: Consumes nothing.
    body: CheckRequest
    returns: Explanation
    errors: [400, 404, 413, 415]
  POST /v1/policies/apply:
    id: applyPolicies
    tag: Policies
    summary: Apply policies to the cluster
    description: >-
      Creates a policy revision. Returns 409 if a member does not support one of its fields, or if the edit would
      detach state. The body may have up to 8 MiB.
    parameters: [*reason]
    body: ApplyRequest
    returns: Applied
    errors: [400, 409, 413, 415]
  POST /v1/policies/rollback:
    id: rollBackPolicies
    tag: Policies
    summary: Roll back the policies
    description: Applies the text of an older revision as a new one.
    parameters: [*reason]
    body: RollbackRequest
    returns: Applied
    errors: [400, 404, 409, 413, 415]
  POST /v1/policies/withdraw:
    id: withdrawPolicies
    tag: Policies
    summary: Withdraw the applied policies
    description: >-
      Each node returns to the policies of its own source, such as its file. Returns 409 if that would detach state,
      or end billing or required API keys.
    parameters: [*reason]
    body: WithdrawRequest
    returns: Applied
    errors: [400, 409, 413, 415]

  GET /v1/limits:
    id: listOverrides
    tag: Overrides
    summary: List overrides
    parameters:
      - {name: policy, in: query, description: List only the keys of this policy., schema: {type: string}}
      - {name: prefix, in: query, description: A prefix of the key's first part., schema: {type: string}}
      - *after
      - *most
    returns: OverridePage
    errors: [400, 404]
  POST /v1/limits:
    id: setOverrides
    tag: Overrides
    summary: Set or remove several overrides
    description: Each item succeeds or fails independently. The body may have up to 4 MiB.
    parameters: [*reason]
    body: OverridesRequest
    returns: OverridesResponse
    errors: [400, 413, 415]
  GET /v1/limits/{policy}/{key}: &getOverride
    id: getOverride
    tag: Overrides
    summary: Get the override of a key
    description: Returns 404 if there is no override.
    parameters: [*policy, *key]
    returns: StoredOverride
    errors: [400, 404]
  PUT /v1/limits/{policy}/{key}: &setOverride
    id: setOverride
    tag: Overrides
    summary: Set the override of a key
    parameters:
      - *policy
      - *key
      - *reason
      - {name: force, in: query, schema: {type: boolean}, description: Accepts the name of a limit in code that no node has seen.}
    body: KeyOverride
    returns: KeyResult
    errors: [400, 404, 413]
  DELETE /v1/limits/{policy}/{key}: &removeOverride
    id: removeOverride
    tag: Overrides
    summary: Remove the override of a key
    parameters: [*policy, *key, *reason]
    returns: KeyResult
    errors: [400, 404]
  GET /v1/limits/{policy}:
    <<: *getOverride
    id: getKeylessOverride
    summary: Get the override of a policy without a key
    parameters: [*policy]
  PUT /v1/limits/{policy}:
    <<: *setOverride
    id: setKeylessOverride
    summary: Set the override of a policy without a key
    parameters: [*policy, *reason]
  DELETE /v1/limits/{policy}:
    <<: *removeOverride
    id: removeKeylessOverride
    summary: Remove the override of a policy without a key
    parameters: [*policy, *reason]

  GET /v1/api-keys:
    id: listAPIKeys
    tag: Customers
    summary: List API keys
    parameters:
      - {name: hash, in: query, description: Return only the key with this SHA-256., schema: {type: string}}
      - {name: tenant, in: query, description: The exact tenant., schema: {type: string}}
      - {name: user, in: query, description: The exact user., schema: {type: string}}
      - {name: tenant_prefix, in: query, description: A prefix of the tenant., schema: {type: string}}
      - *after
      - *most
    returns: APIKeyPage
    errors: [400]
  POST /v1/api-keys:
    id: setAPIKeys
    tag: Customers
    summary: Register or revoke API keys
    description: >-
      An item replaces its key, and the warning names what it drops. `expires_at` alone changes only the expiry.
      Each item succeeds or fails independently. The body may have up to 4 MiB.
    parameters:
      - *reason
      - {name: partial, in: query, schema: {type: boolean}, description: Keep the fields that an item omits.}
      - {name: restore, in: query, schema: {type: boolean}, description: Accept keys that were revoked.}
      - &forceKey
        name: force
        in: query
        schema: {type: boolean}
        description: Accept a new key without the user or tenant that the policies need.
    body: APIKeysRequest
    returns: APIKeysResponse
    errors: [400, 413, 415]
  POST /v1/api-keys/generate:
    id: generateAPIKey
    tag: Customers
    summary: Generate an API key
    description: Give a user, tenant or tier. Only this response has the secret.
    parameters:
      - *reason
      - *forceKey
    body: APIKeyFields
    returns: APIKeyResult
    errors: [400, 413, 415]
  PATCH /v1/api-keys/{hash}:
    id: updateAPIKey
    tag: Customers
    summary: Change some fields of an API key
    description: Absent fields stay as they are.
    parameters:
      - &keyHash {name: hash, in: path, required: true, description: The SHA-256 of the key., schema: {type: string}}
      - *reason
    body: APIKeyFields
    returns: APIKeyResult
    errors: [400, 404, 413, 415]
  DELETE /v1/api-keys/{hash}:
    id: revokeAPIKey
    tag: Customers
    summary: Revoke an API key
    description: If there is no such key, `unchanged` is set.
    parameters:
      - *keyHash
      - *reason
    returns: KeyResult
    errors: [400]
  POST /v1/api-keys/{hash}/rotate:
    id: rotateAPIKey
    tag: Customers
    summary: Rotate an API key
    description: Generates a key with the same settings, and retires the old one. Only this response has the secret.
    parameters:
      - *keyHash
      - *reason
      - {name: force, in: query, schema: {type: boolean}, description: Rotate even if a quota or credits count by API key.}
    body: RotateRequest
    returns: APIKeyResult
    errors: [400, 404, 413, 415]
  GET /v1/customers:
    id: listCustomers
    tag: Customers
    summary: List customer records
    parameters:
      - {name: prefix, in: query, description: A prefix of the ID., schema: {type: string}}
      - *after
      - *most
    returns: CustomerPage
    errors: [400]
  POST /v1/customers:
    id: changeCustomers
    tag: Customers
    summary: Change many customer records
    description: Each item succeeds or fails independently.
    parameters:
      - *reason
    body: CustomersRequest
    returns: CustomersResponse
    errors: [400, 413, 415]
  GET /v1/customers/{id}:
    id: getCustomer
    tag: Customers
    summary: Get a customer's plan, keys, usage and denials
    description: The customer need not have a record.
    parameters:
      - &customerID {name: id, in: path, required: true, description: The ID of the customer., schema: {type: string}}
      - {name: spellings, in: query, schema: {type: boolean}, description: Also search all nodes for other spellings of the ID.}
    returns: CustomerView
    errors: [400]
  PATCH /v1/customers/{id}:
    id: setCustomer
    tag: Customers
    summary: Create or update a customer record
    description: Absent fields stay as they are.
    parameters:
      - *customerID
      - *reason
    body: CustomerFields
    returns: CustomerResult
    errors: [400, 413, 415]
  DELETE /v1/customers/{id}:
    id: removeCustomer
    tag: Customers
    summary: Remove a customer record
    description: The customer's API keys and usage stay.
    parameters:
      - *customerID
      - *reason
    returns: CustomerResult
    errors: [400]
  POST /v1/customers/{id}/charge:
    id: chargeCustomer
    tag: Customers
    summary: Charge a customer
    description: Decides and bills a check without an API key. A denial charges nothing.
    parameters: [*customerID]
    body: CustomerCharge
    returns: Decision
    errors: [400, 404, 413, 415]
  POST /v1/customers/{id}/refund:
    id: refundCustomer
    tag: Customers
    summary: Refund a customer
    description: Returns the cost of a check or a charge, and corrects the bill.
    parameters: [*customerID]
    body: CustomerRefund
    returns: Decision
    errors: [400, 404, 413, 415]
  POST /v1/customers/{id}/erase:
    id: eraseCustomer
    tag: Customers
    summary: Erase a customer
    description: Removes their record, API keys, overrides, credits and usage. After status 503, repeat the call.
    parameters: [*customerID, *reason]
    body: EraseRequest
    returns: ForgottenKeys
    errors: [400, 404, 413, 415]
  GET /v1/usage:
    id: getUsage
    tag: Customers
    summary: Get the usage of a key
    parameters:
      - {name: policy, in: query, required: true, description: The policy name., schema: {type: string}}
      - name: key
        in: query
        description: The key. Repeat the parameter for each of its parts.
        schema: {type: array, items: {type: string}}
      - name: attr
        in: query
        description: An attribute that selects the limits, such as `tier=pro`. Repeat it for each attribute.
        schema: {type: array, items: {type: string, pattern: "="}}
    returns: KeyUsage
    errors: [400, 404]
  GET /v1/usage/history:
    id: getUsageHistory
    tag: Customers
    summary: Get usage by customer, day and model
    description: A report with more than 100,000 rows is refused.
    parameters:
      - {name: policy, in: query, required: true, description: The policy name., schema: {type: string}}
      - {name: from, in: query, description: "The first UTC date. Default: the start of this month.", schema: {type: string}}
      - {name: until, in: query, description: "The date after the last. Default: the start of next month.", schema: {type: string}}
      - {name: subject, in: query, description: "One customer. Default: all.", schema: {type: string, minLength: 1}}
      - name: by
        in: query
        description: "Any of `day`, `subject` and `model`, separated by commas. Default: `subject`."
        schema: {type: string}
      - name: unusual
        in: query
        description: "List only customers who are far above their own recent days. Excludes `by`. Default range: yesterday and today."
        schema: {type: boolean}
    returns: UsageHistory
    errors: [400, 404]
  GET /v1/why:
    id: explainDenial
    tag: Customers
    summary: Explain a denial
    description: A token with the role `tenant` sees only the denials of its own tenant.
    parameters:
      - {name: id, in: query, required: true, description: "The denial ID, such as `7QK2-M9TD`.", schema: {type: string}}
      - name: tenant
        in: query
        description: Return only what this tenant may see.
        schema: {type: string, minLength: 1}
    returns: DenialReason
    errors: [400, 404]
  POST /v1/credits:
    id: addCredits
    tag: Customers
    summary: Top up prepaid credits
    description: >-
      Adds to the balance of a key, once for each `id`. Returns 409 if the `id` was used with another amount. After 503,
      repeat the request with the same `id`.
    parameters: [*reason]
    body: TopUpRequest
    returns: TopUpResult
    errors: [400, 404, 409, 413, 415]
  POST /v1/reset:
    id: reset
    tag: Customers
    summary: Reset a key
    description: >-
      Clears the usage of a key and any ban or pause, on all nodes. Overrides and the bill stay. An access token with the role
      `check` may call it for its policies if it was created with `reset`.
    parameters: [*reason]
    body: ResetRequest
    returns: ResetResult
    errors: [400, 404, 413, 415]
  POST /v1/keys/forget:
    id: forgetKey
    tag: Customers
    summary: Erase a customer's data
    description: Removes overrides, API keys, usage counters, and the key from audit records.
    parameters: [*reason]
    body: ForgetKeyRequest
    returns: ForgottenKeys
    errors: [400, 404, 413, 415]

  POST /v1/enforcement/off: &enforcement
    id: turnLimitsOff
    tag: Enforcement
    summary: Turn limits off
    description: >-
      The limits deny and delay nothing on all nodes, but quotas keep counting. Limits in money or model tokens,
      `protect` and the pacing of outgoing calls need their name. `GET /v1/overview` lists what is off.
    parameters: [*reason]
    body: LimitsOffRequest
    returns: EnforcementStatus
    errors: [400, 404, 413, 415]
  POST /v1/enforcement/on:
    <<: *enforcement
    id: turnLimitsOn
    summary: Turn limits on
    description: Without a name, this also turns on the limits that were turned off by name.
    body: LimitsOnRequest

  GET /v1/breakers:
    id: listBreakers
    tag: Breakers
    summary: List breakers
    parameters:
      - {name: policy, in: query, description: Return only the breaker of this policy., schema: {type: string}}
    returns: BreakerStatus
    errors: [404]
  POST /v1/breakers/open: &breaker
    id: openBreaker
    tag: Breakers
    summary: Open a breaker
    description: All nodes deny the checks and new reservations of the policy until the breaker is closed.
    parameters: [*reason]
    body: BreakerRequest
    returns: BreakerStatus
    errors: [400, 404, 413, 415]
  POST /v1/breakers/close:
    <<: *breaker
    id: closeBreaker
    summary: Close a breaker
    description: The policy's limits apply again.

  GET /v1/blocks:
    id: listBlocks
    tag: Blocks
    summary: List blocks
    parameters:
      - {name: network, in: query, description: Return only the blocks that overlap this address or network., schema: {type: string}}
    returns: BlockStatus
    errors: [400]
  POST /v1/blocks:
    id: addBlock
    tag: Blocks
    summary: Block an address or a network
    description: >-
      All nodes deny the checks and new reservations that have an address in the network, unless they are exempt. This
      replaces an earlier block of the same network. A cluster has at most 20,000 blocks.
    parameters: [*reason]
    body: BlockRequest
    returns: BlockStatus
    errors: [400, 413, 415]
  POST /v1/blocks/remove:
    id: removeBlock
    tag: Blocks
    summary: Remove a block
    description: Other blocks that overlap the network stay, and are returned.
    parameters: [*reason]
    body: RemoveBlockRequest
    returns: BlockStatus
    errors: [400, 404, 413, 415]
  POST /v1/blocks/lists:
    id: importBlockList
    tag: Blocks
    summary: Replace a named list of blocked networks
    description: >-
      All nodes replace the list in one step. Other blocks do not change. A cluster has at most 100 lists, with
      1,000,000 networks in all.
    parameters: [*reason]
    body: BlockListRequest
    returns: BlockListStatus
    errors: [400, 413, 415]
  POST /v1/blocks/lists/remove:
    id: removeBlockList
    tag: Blocks
    summary: Remove a block list
    parameters: [*reason]
    body: RemoveBlockListRequest
    returns: BlockListStatus
    errors: [400, 404, 413, 415]

  GET /v1/tokens:
    id: listTokens
    tag: Access
    summary: List access tokens
    returns: TokenList
  POST /v1/tokens:
    id: createToken
    tag: Access
    summary: Create an access token
    description: >-
      The token's secret is returned only once. Unless the node has an admin token of its own, the cluster's first
      token must be an unrestricted `admin` token, and be created on the machine of a node.
    parameters: [*reason]
    body: TokenRequest
    returns: TokenResponse
    errors: [400, 409, 413, 415]
  POST /v1/tokens/revoke:
    id: revokeToken
    tag: Access
    summary: Revoke an access token
    parameters: [*reason]
    body: RevokeRequest
    returns: TokenChange
    errors: [400, 404, 409, 413, 415]
  GET /v1/audit:
    id: getAuditLog
    tag: Access
    summary: Read the audit log
    description: Returns the records of all members, oldest first.
    parameters:
      - {name: after, in: query, description: Return records after this time., schema: {type: string, format: date-time}}
      - {name: most, in: query, description: "The page size, capped at 1,000.", schema: {type: integer, minimum: 1}}
    returns: AuditPage
    errors: [400]

  GET /v1/members: {id: listMembers, tag: Cluster, summary: List the members, returns: MemberList}
  POST /v1/members/forget:
    id: forgetMember
    tag: Cluster
    summary: Remove a lost member
    description: Removes a member that is permanently gone, so that it no longer counts for the quorum.
    parameters: [*reason]
    body: ForgetMemberRequest
    returns: ForgottenMember
    errors: [400, 404, 409, 413, 415]
  GET /v1/doctor:
    id: diagnose
    tag: Cluster
    summary: Diagnose the cluster
    parameters:
      - name: policies
        in: query
        description: Also return the recent requests of each policy.
        schema: {type: boolean}
      - name: charges
        in: query
        description: Also return the policies, and what each limit and model has charged.
        schema: {type: boolean}
    returns: DoctorReport
    errors: [400]
  GET /v1/ring: {id: getRing, tag: Cluster, summary: Get each member's share of the partitions, returns: RingStatus}
  GET /v1/ring/partitions: {id: listPartitions, tag: Cluster, summary: List the partitions, returns: PartitionList}
  GET /v1/leases: {id: listLeases, tag: Cluster, summary: List the leased keys, returns: LeasesStatus}
  GET /v1/upgrade: {id: getUpgrade, tag: Cluster, summary: Get the cluster version, returns: UpgradeStatus}
  POST /v1/upgrade/finalize:
    id: finalizeUpgrade
    tag: Cluster
    summary: Finalize an upgrade
    description: Raises the cluster version. Returns 409 while a member is older or unreachable.
    parameters: [*reason]
    body: FinalizeRequest
    returns: UpgradeStatus
    errors: [400, 409, 413, 415]
  POST /v1/backup:
    id: backUp
    tag: Cluster
    summary: Download a backup of the cluster
    description: The response is streamed, and is aborted if a partition cannot be read.
    parameters: [*reason]
    body: Empty
    responses:
      "200": {description: A file for `drossel state import`., content: {application/gzip: {}}}
    errors: [400, 413, 415, 503]
  GET /v1/differences:
    id: getDifferences
    tag: Cluster
    summary: Compare decisions with Envoy's previous rate limit service
    description: Reports the requests of this node only. See `--envoy-old`.
    daemon_only: true
    returns: Differences

  GET /livez: {id: live, tag: Monitoring, summary: Check liveness, returns: Health}
  GET /readyz:
    id: ready
    tag: Monitoring
    summary: Check readiness
    description: Returns 503 if the node does not accept checks.
    returns: Health
    errors: [503]
  GET /metrics:
    id: getMetrics
    tag: Monitoring
    summary: Get Prometheus metrics
    responses:
      "200":
        description: The metrics of this node, in the format that the `Accept` header selects.
        content: {text/plain: *text, application/openmetrics-text: *text, application/vnd.google.protobuf: {}}
  GET /openapi.json:
    id: getOpenAPI
    tag: Monitoring
    summary: Get this description
    responses:
      "200": {description: An OpenAPI 3.1 document., content: {application/json: {schema: {type: object}}}}

  GET /ui:
    id: redirectToDashboard
    tag: Dashboard
    summary: Redirect to the dashboard
    responses:
      "302": {description: A redirect., headers: {Location: {description: "`ui/`", schema: {type: string}}}}
  GET /ui/:
    id: getDashboard
    tag: Dashboard
    summary: Get the dashboard
    responses:
      "200": {description: The HTML page., content: {text/html: *text}}
  GET /ui/{file}:
    id: getDashboardFile
    tag: Dashboard
    summary: Get a static file of the dashboard
    parameters:
      - {name: file, in: path, required: true, description: The file name., schema: {type: string}}
    responses:
      "200":
        description: The file.
        content: {text/html: *text, text/css: *text, text/javascript: *text, image/svg+xml: *text}
      "404": {description: The file does not exist., content: {text/plain: *text}}
  GET /ui/api/overview:
    id: getOverview
    tag: Dashboard
    summary: Get an overview of the cluster
    description: The response is cached for about a second.
    parameters:
      - {name: policy, in: query, description: Show only this policy., schema: {type: string}}
      - {name: hide, in: query, description: "If present, keys are replaced by hashes.", schema: {type: string}}
    returns: Overview
    errors: [404]
  GET /ui/api/leases:
    id: listTopLeases
    tag: Dashboard
    summary: List the keys with the most leased tokens
    returns: LeasedGroupList
  GET /ui/api/policies: {id: listPolicySummaries, tag: Dashboard, summary: List the policies, returns: PolicySummaries}
  GET /ui/api/policy:
    id: getPolicyText
    tag: Dashboard
    summary: Get the YAML of one policy
    parameters:
      - {name: name, in: query, required: true, description: The policy name., schema: {type: string}}
    returns: PolicyText
    errors: [404]
  POST /ui/api/why:
    id: findDenial
    tag: Dashboard
    summary: Explain a denial by its ID or key
    body: FindDenialRequest
    returns: FindDenialResponse
    errors: [400]
  POST /ui/api/search:
    id: searchCustomers
    tag: Dashboard
    summary: Find customers by a part of their ID, or by an API key
    body: SearchText
    returns: SearchMatches
    errors: [400]
  POST /ui/api/customer:
    id: showCustomer
    tag: Dashboard
    summary: Get the view of a customer
    body: CustomerSearch
    returns: FoundCustomer
    errors: [400]
  POST /ui/api/usage:
    id: showUsage
    tag: Dashboard
    summary: Get usage by day, and the top customers or models
    body: UsageChoices
    returns: UsageView
    errors: [400, 404]
  POST /ui/api/try:
    id: tryRequest
    tag: Dashboard
    summary: Try a request without consuming tokens
    body: TryRequest
    returns: TryResponse
    errors: [400, 404]
