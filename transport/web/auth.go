package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// AuthConfig says how gateways are answered that ask before each request of theirs, as by nginx's auth_request or Caddy's forward_auth.
// The zero AuthConfig works, for a handler that has a limiter.
//
// A request that a pacer or a queue lets go later is answered when it may go. A gateway that does not wait so long for an answer, and then forwards the
// request, has to ask with ?wait=0: the request is denied instead, with the time in Retry-After.
type AuthConfig struct {
	// Limiter decides. Default: that of the handler.
	Limiter Limiter
	// Attributes are read from these headers, by the attribute's name, beside those of Forwarded or in their place; "" is one that is not
	// read. A header that is absent, empty, or there more than once makes none.
	Attributes map[string]string
	// TrustedProxies is how many proxies of your own each request passes, the gateway among them, which each append to X-Forwarded-For whom
	// they were called by: the client is that many entries from the right. With 0 nobody is believed, and there is no ip. Default: 0.
	TrustedProxies int
	// TrustedNetworks have the addresses of your own proxies, and go in place of TrustedProxies: the client is the first address from the right
	// that is in none of them (see headers.Proxies). Default: none.
	TrustedNetworks []netip.Prefix
	// Headers are the styles of the answers' fields, which gateways may pass on, such that headers.Validate has nothing against them.
	// Default (nil): headers.Default.
	Headers []headers.Style
	// FailClosed refuses with 503 what could not be decided, which is else let pass. So it is with requests of a gateway that is refused itself.
	FailClosed bool
}

// Forwarded are the attributes that are read from headers if nothing else is said, and from which. The gateway has to set each of them
// itself, or its clients choose what they say.
//
// The header of ip may be any that headers.Proxies reads, such as Forwarded or X-Real-IP. Whatever the header, ip is by TrustedProxies, host is in one spelling (headers.Host), and route is the path of a URI in
// one spelling (headers.Path).
func Forwarded() map[string]string {
	return map[string]string{
		"method": "X-Forwarded-Method", "host": "X-Forwarded-Host", "route": "X-Forwarded-Uri", "ip": "X-Forwarded-For",
	}
}

// statusField tells the status that the client should get where the gateway understands only 403.
const statusField = "X-RateLimit-Status"

// refusalField says why a gateway gets no decisions. Who refuses it has logged that already.
const refusalField = "X-Drossel-Refused"

// isRefusal says whether it is the caller himself who is refused, and not what he asks about.
func isRefusal(err error) bool {
	return errors.Is(err, door.ErrUnauthenticated) || errors.Is(err, door.ErrForbidden)
}

// auth serves /v1/auth and /v1/auth/POLICY, for any method. Bodies are not read. Of the query only deny=403 and wait=0 are: it may be that of
// the client, which some gateways pass on, and with these he gains nothing.
func (s *server) auth(cfg AuthConfig) http.HandlerFunc {
	if err := headers.Validate(cfg.Headers); err != nil {
		panic(fmt.Errorf("web: AuthConfig.Headers: %w", err))
	}
	forwarded := newAttributeReader(&cfg, s.log)
	if cfg.Headers == nil {
		cfg.Headers = headers.Default()
	}
	if cfg.Limiter == nil {
		cfg.Limiter = s.lim
	}
	queues := door.QueuesOf(cfg.Limiter)
	var mistakes atomic.Uint64
	return func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			w.Header().Set("Connection", "close") // or the server would wait for the body
		}
		var query url.Values
		if r.URL.RawQuery != "" {
			query = r.URL.Query()
		}
		asked := authAsk{deny403: query.Get("deny") == "403"}
		noWait := query.Get("wait") == "0"
		req := policy.Request{Policy: r.PathValue("policy"), Attributes: forwarded.read(r.Header), NoWait: noWait}
		if !noWait {
			req.MaxWait = policy.AnyWait
			req.MaxWait = queues.LongestWait(&req)
		}
		beginWait(w, req.MaxWait)
		d, err := cfg.Limiter.Check(r.Context(), req)
		endWait(w, req.MaxWait)
		err = undecided.Err(&d, err)
		if noWait && d.Wait() > 0 { // the limiter does not obey NoWait
			d.Allowed = false
		}
		if err == nil {
			headers.Set(w.Header(), cfg.Headers, time.Now, d)
		}
		switch {
		case errors.Is(err, policy.ErrUnknownPolicy): // the gateway names it, or should: nothing that passes it is served
			if n := mistakes.Add(1); n&(n-1) == 0 {
				s.log.ErrorContext(r.Context(), "a gateway asks for a policy that does not exist, and its requests are refused: correct the path "+
					"/v1/auth/POLICY in its configuration, or the policies", "err", err, "requests", n)
			}
			asked.refuse(w, err)
		case errors.Is(err, policy.ErrInvalid):
			s.log.DebugContext(r.Context(), "a gateway's request is refused", "err", err)
			asked.refuse(w, err)
		case err != nil && r.Context().Err() != nil:
			s.fail(w, r, err)
		case isRefusal(err) && cfg.FailClosed: // the gateway is refused, and not its client, whom a 401 or 403 would blame
			asked.deny(w, policy.Decision{DecidedBy: policy.Timeout})
		case isRefusal(err):
			w.Header().Set(refusalField, err.Error()) // gateways pass on the fields of denials only
			pass(w)
		case err != nil && cfg.FailClosed:
			s.log.ErrorContext(r.Context(), "a gateway's request was not decided, and is refused; "+
				"no action is needed unless this goes on: then run drossel doctor", "err", err)
			asked.deny(w, policy.Decision{DecidedBy: policy.Timeout})
		case err != nil:
			s.log.ErrorContext(r.Context(), "a gateway's request was not decided, and is let pass; "+
				"no action is needed unless this goes on: then run drossel doctor", "err", err)
			pass(w)
		case !d.Allowed:
			asked.deny(w, d)
		case d.Wait() > 0 && !turn(w, r, d.Wait()):
			s.fail(w, r, r.Context().Err())
		default:
			pass(w)
		}
	}
}

// authAsk is how a gateway wants to be answered.
type authAsk struct{ deny403 bool }

func pass(w http.ResponseWriter) {
	w.Header()["Cache-Control"] = []string{"no-store"}
	w.WriteHeader(http.StatusOK)
}

func (a *authAsk) deny(w http.ResponseWriter, d policy.Decision) {
	answer := headers.Deny(d)
	answer.Write(w, a.status(w, answer.Status))
}

// refuse answers what is no denial of a limit, with a problem body as well: gateways may tell by that who answers. They pass it on, so it
// quotes nothing that a client need not know, such as a key.
func (a *authAsk) refuse(w http.ResponseWriter, err error) {
	status, _ := classify(err)
	detail := err.Error()
	if errors.Is(err, policy.ErrInvalid) && !errors.Is(err, policy.ErrMissingKey) {
		detail = "The request has what its limit goes by in a wrong form."
	}
	body, failed := json.Marshal(map[string]any{"title": http.StatusText(status), "status": status, "detail": detail})
	if failed != nil { // texts and a number can always be encoded
		body = nil
	}
	headers.Denial{Status: status, Body: body}.Write(w, a.status(w, status))
}

// status returns what to answer instead of a status.
func (a *authAsk) status(w http.ResponseWriter, status int) int {
	if !a.deny403 {
		return status
	}
	w.Header().Set(statusField, strconv.Itoa(status))
	return http.StatusForbidden
}

// turn waits for the turn of a request, for as long as that takes; false if the caller leaves before.
func turn(w http.ResponseWriter, r *http.Request, wait time.Duration) bool {
	beginWait(w, wait)
	return await(r.Context(), wait)
}

// await waits for a turn; false if ctx ends before.
func await(ctx context.Context, turn time.Duration) bool {
	t := time.NewTimer(turn)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
