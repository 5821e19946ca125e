// Package web serves the native API as JSON over HTTP, with health, metrics and what a node knows of its cluster.
//
//	POST /v1/check         one check
//	POST /v1/wait          a check that waits in a queue for as long as its policies allow, unless it has a max_wait
//	POST /v1/check_batch   {"checks": [...]} to {"results": [{"decision": {...}} or {"error": {...}}, ...]}
//	POST /v1/reserve       a check that reserves tokens for a request whose cost is not known yet
//	POST /v1/begin, /v1/extend, /v1/settle, /v1/cancel   what becomes of a reservation, by its id
//	ANY  /v1/auth          one check for a gateway, about what it says in headers; /v1/auth/POLICY by one policy
//	GET  /livez, /readyz   health of this process, and whether it takes checks
//	GET  /metrics          metrics, if there are any to serve
//	GET  /openapi.json     the OpenAPI description of all routes, if there is one to serve
//
// What a node knows of its cluster:
//
//	GET  /v1/members           the members, and which words of the policies they do not know
//	GET  /v1/doctor            what is wrong with the cluster, and what to do
//	GET  /v1/ring              who owns how much
//	GET  /v1/ring/partitions   each partition: its owner, and where it was before
//	GET  /v1/usage             what one key has used of its limits
//	GET  /v1/why               why a request was denied
//	GET  /v1/breakers          which breakers were opened by hand: ?policy=NAME
//	GET  /v1/upgrade           the cluster version, and what finalizing the upgrade would enable
//	GET  /v1/leases            who was lent what
//	GET  /v1/differences       where the rate limit service that Envoy had before decides otherwise
//	GET  /v1/audit             who changed what: ?after=TIME&most=NUMBER
//	GET  /v1/policies          the policies that apply; /v1/policies/history has the editions
//	POST /v1/policies/explain  which policies decide a check, and why the others do not
//
// What changes it:
//
//	POST /v1/policies/apply      {"name": "limits.yaml", "text": "version: 1 ..."}; "force": true also if some member does not know all words
//	POST /v1/policies/rollback   {"number": 3}, or {} for the edition before
//	POST /v1/policies/withdraw   {}
//	POST /v1/breakers/open       {"policy": "search", "reason": "the index is rebuilt"}; /v1/breakers/close takes the same
//	GET, PUT, DELETE /v1/limits/POLICY/KEY   limits of one key
//	GET, POST /v1/limits         limits of many keys
//	GET, POST /v1/api-keys       whose API keys there are: {"keys": [{"hash": ..., "user": "ann"}]}
//	GET, POST /v1/tokens         who may ask; POST /v1/tokens/revoke {"name": "shop"}
//	POST /v1/keys/forget         {"attribute": "user", "value": "ann"}, or {"policy": "api", "parts": ["ann"]}; "dry_run", "keep_counts"
//	POST /v1/upgrade/finalize    {}: raises the cluster version; 409 while a member is older or unreachable
//	POST /v1/members/forget      {"member": "n2"}: drops one that is gone for good from the list whose majority counts
//
// At /v1/auth a denial is 429 or 503, or 403 with ?deny=403, and what is refused has a problem body (RFC 9457). A request that a pacer or a queue lets go later is
// answered then, or denied at once with ?wait=0. Elsewhere every decision is status
// 200, a denial too; other statuses come with {"error": {"code": ..., "message": ...}}.
//
// The bodies are read strictly: unknown and repeated fields, broken UTF-8, numbers that are not whole and anything after
// the value are refused, and the field is named. null means absent. The content type of a check is not looked at, so
// that curl -d works. For what changes something it must be application/json, which no page of another site can send unasked.
//
// GET /v1/leases shows keys as clients sent them, from all members, and GET /v1/differences those of this node.
//
// It does not decide anything, ask who calls (package access does), or listen.
package web
