package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/attributekey"
	"github.com/drossel-dev/drossel/transport/internal/backend"
	"github.com/drossel-dev/drossel/transport/internal/headertext"
	"github.com/drossel-dev/drossel/transport/internal/sleep"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// statusHeader carries the status intended for the client if the gateway only understands 403.
const statusHeader = "X-RateLimit-Status"

// refusedHeader explains why the gateway itself was rejected. The access layer has already logged
// it.
const refusedHeader = "X-Drossel-Refused"

// setIdentity sets the headers that name the owner of the request's API key. They are sent even if they
// are empty, so that a gateway that copies them overwrites what its client has sent.
func setIdentity(h http.Header, owner *policy.APIKey) {
	h.Set("X-Drossel-User", headertext.Name(owner.User))
	h.Set("X-Drossel-Tenant", headertext.Name(owner.Tenant))
	h.Set("X-Drossel-Tier", headertext.Name(owner.Tier))
}

// maxHostLength is the length of the longest DNS name with a final dot and a port.
const maxHostLength = 253 + len(".:65535")

// setHost repeats X-Forwarded-Host. Traefik must remove the client's header before a check, and can
// restore it for the service only from the response. An overlong host is omitted: it could overflow
// a gateway's buffer for the response.
func setHost(h http.Header, host string) {
	if host != "" && len(host) <= maxHostLength {
		h.Set("X-Forwarded-Host", host)
	}
}

// isAccessError reports whether err rejects the gateway itself, as opposed to the request that it
// asks about.
func isAccessError(err error) bool {
	return errors.Is(err, door.ErrUnauthenticated) || errors.Is(err, door.ErrForbidden)
}

// saysFailOpen reports whether a gateway admits all requests while no node answers.
func saysFailOpen(h http.Header) bool { return slices.Contains(h["X-Drossel-Fail"], "open") }

const failsOpenAdvice = "this request needs an API key or token, but the gateway would admit it without one while no " +
	"node answers: set its failure mode to closed where it sets X-Drossel-Fail, or start the nodes with --auth-fail open"

const doubtAdvice = "the gateway's requests come through a proxy that is not trusted, so the client's address is in " +
	"doubt: set --trusted-networks to the networks of your proxies, such as 10.0.0.0/8, or to none if " +
	"clients connect to the gateway directly"

// misconfigured responds to a mistake in the gateway's configuration. The status is 500 even with deny=403.
func misconfigured(w http.ResponseWriter, detail string) {
	const status = http.StatusInternalServerError
	headers.Denial{Status: status, Body: problemBody(status, detail)}.Write(w, status)
}

// An authHandler answers a gateway's call.
type authHandler func(http.ResponseWriter, *http.Request, authCall)

// ServeHTTP serves /v1/auth and /v1/auth/POLICY.
func (h authHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h(w, r, parseAuthQuery(r)) }

// auth serves all forms of /v1/auth, for any method. It does not read the body. ready is Config.Ready.
func (s *server) auth(cfg AuthConfig, ready func() error) authHandler {
	if err := headers.Validate(cfg.Headers); err != nil {
		panic(fmt.Errorf("web: AuthConfig.Headers: %w", err))
	}
	if cfg.RequireJWT && cfg.VerifyJWT == nil {
		panic("web: AuthConfig.RequireJWT needs VerifyJWT")
	}
	reader := newAttributeReader(&cfg, s.log)
	if cfg.Headers == nil {
		cfg.Headers = headers.Default()
	}
	if cfg.Limiter == nil {
		cfg.Limiter = s.limiter
	}
	queues := door.QueuesOf(cfg.Limiter)
	cfg.backend = backend.Of(cfg.Limiter)
	// These count the requests that hit a misconfiguration. Each is logged at powers of two, which is
	// what n&(n-1) == 0 tests, so that it cannot flood the log.
	var unknownPolicies, openGateways, doubts atomic.Uint64
	return func(w http.ResponseWriter, r *http.Request, call authCall) {
		if r.ContentLength != 0 {
			w.Header().Set("Connection", "close") // or the server would wait for the body
		}
		responder := authResponder{deny403: call.deny403}
		token, header := cfg.verifyBearer(r.Context(), r.Header)
		req := policy.Request{Policy: call.policy, Attributes: reader.read(header), NoWait: call.noWait}
		// The gateway has appended its client's path, so the call itself describes the request.
		if call.path != "" {
			reader.setFromRequest(req.Attributes, r, call.path)
		} else if call.identity {
			responder.host = r.Header.Get("X-Forwarded-Host")
		}
		cfg.readDefaultKey(r.Context(), header, req.Attributes)
		if !cfg.FailOpen && saysFailOpen(r.Header) && cfg.needsCredentials(req) {
			if n := openGateways.Add(1); n&(n-1) == 0 {
				s.log.ErrorContext(r.Context(), "responding with 500: "+failsOpenAdvice, "requests", n)
			}
			misconfigured(w, failsOpenAdvice)
			return
		}
		if denial := cfg.applyBearer(r.Context(), &token, &req, ready); denial != nil {
			denial.Write(w, responder.status(w, denial.Status))
			return
		}
		if queues.Known() { // the limiter is a node
			req.Phase = policy.Admission
			reader.markSecrets(req.Attributes)
		}
		if !call.noWait {
			// The gateway sets no limit on the wait, so the queues that apply to the request decide
			// it.
			req.MaxWait = policy.AnyWait
			req.MaxWait = queues.LongestWait(&req)
		}
		beginWait(w, req.MaxWait)
		ctx := r.Context()
		var keyOwner *policy.APIKey
		// The owner of the API key is needed for the response, or to compare it with the token's.
		if call.identity || token.besideKey {
			ctx, keyOwner = policy.WithIdentity(ctx)
		}
		if call.identity {
			responder.owner = keyOwner
		}
		var checker attributekey.Checker = cfg.Limiter
		// Browsers send a CORS preflight without credentials, so its address stands in for missing
		// keys.
		if ip, ok := headers.Address(req.Attributes["ip"]); ok && req.Attributes["method"] == http.MethodOptions {
			checker = attributekey.Preflight{Checker: checker, Address: headers.AddressKey(ip)}
		}
		d, err := checker.Check(ctx, req)
		endWait(w, req.MaxWait)
		token.nameOwner(responder.owner)
		err = undecided.Err(&d, err)
		if call.noWait && d.Wait() > 0 { // the limiter ignored NoWait
			d.Allowed = false
		}
		if err == nil {
			headers.Set(w.Header(), cfg.Headers, time.Now, d)
		}
		switch {
		case errors.Is(err, policy.ErrUnknownPolicy):
			// The gateway is misconfigured, so none of its requests are served. Log at powers of two.
			if n := unknownPolicies.Add(1); n&(n-1) == 0 {
				s.log.ErrorContext(r.Context(), "rejecting a gateway's requests for an unknown policy: "+
					"correct the path /v1/auth/POLICY in its configuration, or add the policy",
					"err", err, "requests", n)
			}
			responder.reject(w, err)
		case errors.Is(err, policy.ErrMismatch) && req.Attributes["ip"] == policy.AddressInDoubt:
			if n := doubts.Add(1); n&(n-1) == 0 {
				s.log.ErrorContext(r.Context(), "responding with 500: "+doubtAdvice, "requests", n)
			}
			misconfigured(w, "the client's address is in doubt: see the log of the rate limiter")
		case errors.Is(err, policy.ErrMissingKey) && token.failedOpen: // the token may have had the key
			responder.allow(w)
		case errors.Is(err, policy.ErrInvalid):
			s.log.DebugContext(r.Context(), "rejected an invalid gateway request", "err", err)
			responder.reject(w, err)
		// The gateway's call has ended, which is no failure of the limiter.
		case err != nil && r.Context().Err() != nil:
			s.fail(w, r, err)
		case isAccessError(err): // not 401 or 403, which would blame the client
			w.Header().Set(refusedHeader, err.Error())
			misconfigured(w, "the rate limiter does not accept the gateway's access token: see the node's log")
		case err != nil && cfg.failsClosed(req):
			s.log.ErrorContext(r.Context(), "could not decide a gateway request, failing closed; "+
				"run drossel doctor if this persists", "err", err)
			responder.deny(w, policy.Decision{DecidedBy: policy.Timeout})
		case err != nil:
			s.log.ErrorContext(r.Context(), "could not decide a gateway request, failing open; "+
				"run drossel doctor if this persists", "err", err)
			responder.allow(w)
		case !d.Allowed:
			responder.deny(w, d)
		case token.besideKey && token.IsHiddenBy(keyOwner):
			denial := cfg.refused(unauthorized(`Bearer realm="api"`, "The API key and the cookie belong to different users."))
			denial.Write(w, responder.status(w, denial.Status))
		case d.Wait() > 0 && !waitForTurn(w, r, d.Wait()):
			s.fail(w, r, r.Context().Err())
		default:
			responder.allow(w)
		}
	}
}

// An authResponder writes responses in the form that the gateway asked for.
type authResponder struct {
	deny403 bool
	owner   *policy.APIKey // of the request's API key; nil unless the gateway asked for it
	host    string         // sent with the owner
}

func (a *authResponder) allow(w http.ResponseWriter) {
	if a.owner != nil {
		setIdentity(w.Header(), a.owner)
		setHost(w.Header(), a.host)
	}
	w.Header()["Cache-Control"] = []string{"no-store"}
	w.WriteHeader(http.StatusOK)
}

func (a *authResponder) deny(w http.ResponseWriter, d policy.Decision) {
	denial := headers.Deny(d)
	denial.Write(w, a.status(w, denial.Status))
}

// reject responds to an invalid request or an unknown policy. Like a denial, the response has a
// problem body, by which gateways can recognize its origin. They pass the body on to the client, so
// it must not quote anything sensitive, such as a key.
func (a *authResponder) reject(w http.ResponseWriter, err error) {
	status, _ := classify(err)
	detail := err.Error()
	if errors.Is(err, policy.ErrInvalid) && !errors.Is(err, policy.ErrMissingKey) {
		detail = "The request has an invalid value for its rate limit key or attributes."
	}
	headers.Denial{Status: status, Body: problemBody(status, detail)}.Write(w, a.status(w, status))
}

func problemBody(status int, detail string) []byte {
	// Strings and a number can always be encoded.
	body, _ := json.Marshal(map[string]any{"title": http.StatusText(status), "status": status, "detail": detail})
	return body
}

// status returns the status to send. With deny=403 that is 403, and the real status goes into
// statusHeader.
func (a *authResponder) status(w http.ResponseWriter, status int) int {
	if !a.deny403 {
		return status
	}
	w.Header().Set(statusHeader, strconv.Itoa(status))
	return http.StatusForbidden
}

// waitForTurn extends the write deadline and sleeps for wait. It returns false if the caller
// disconnects first.
func waitForTurn(w http.ResponseWriter, r *http.Request, wait time.Duration) bool {
	beginWait(w, wait)
	return sleep.For(r.Context(), wait) == nil
}
