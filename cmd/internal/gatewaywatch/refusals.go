package gatewaywatch

import (
	"context"
	"errors"
	"strings"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// refused is the kind of the gaps about checks that reach no policy.
const refused = "refused"

// Refusals counts the checks that were refused for their credentials or their path, beside those that the
// listeners have decided. Counting accepted calls instead would take a stream of many checks for one.
func (w *Watcher) Refusals(decided uint64) overview.ErrorCount {
	failed := w.refused.Load()
	return overview.ErrorCount{Kind: "refused", Name: "the access check", Calls: decided + failed, Failed: failed}
}

// The callers, as findings name them.
const (
	fromEnvoy   = "Envoy's calls"
	fromGateway = "A gateway's calls to /v1/auth"
	fromClient  = "A client's checks"
)

// A reason says why calls are refused, and what to do.
type reason struct{ text, remedy string }

var (
	unauthenticated = reason{
		"their access token or client certificate is missing, unknown, expired or revoked",
		"Give the caller a token from drossel token new. The node's log has its address, under \"rejecting callers\".",
	}
	forbidden = reason{
		"they are not permitted",
		"Compare the caller with the role, networks and policies of its token in drossel token list. " +
			"It must use the address of --http or --grpc, not of --admin.",
	}
)

var unknownPath = overview.Gap{
	Kind: refused,
	Fact: fromGateway + " get 404, because the rest of their path is not the name of a policy.",
	Remedy: "Call /v1/auth or /v1/auth/POLICY. Envoy's ext_authz appends the request's path, " +
		"so give it path_prefix: \"/v1/auth?wait=0&path=\". Give an ExternalAuth filter the path /v1/auth/matching.",
}

func (w *Watcher) refuse(caller string, r reason) {
	w.record(overview.Gap{
		Kind:   refused,
		Fact:   caller + " are refused, because " + r.text + ".",
		Remedy: r.remedy,
	})
}

func (w *Watcher) noteError(caller string, err error) {
	switch {
	case errors.Is(err, door.ErrUnauthenticated):
		w.refuse(caller, unauthenticated)
	case errors.Is(err, door.ErrForbidden):
		w.refuse(caller, forbidden)
	case errors.Is(err, policy.ErrUnknownPolicy):
		w.record(unknownPath)
	}
}

// Hook wraps the access check of a listener.
func (w *Watcher) Hook(next door.Authenticate) door.Authenticate {
	return func(ctx context.Context, c *door.Caller) (context.Context, error) {
		ctx, err := next(ctx, c)
		_, path, _ := strings.Cut(c.Method, " ")
		policyName, isBelowAuth := strings.CutPrefix(path, "/v1/auth/")
		switch {
		case isBelowAuth && !isAuthRoute(policyName) && !w.isPolicy(policyName):
			w.record(unknownPath)
		case isBelowAuth || path == "/v1/auth":
			w.sampleHeaders(c)
			w.noteError(fromGateway, err)
		case err == nil:
		case c.Method == rls.RateLimitService_ShouldRateLimit_FullMethodName:
			w.noteError(fromEnvoy, err)
		default:
			if role, _ := access.RoleOf(c.Method); role == access.Check {
				w.noteError(fromClient, err)
			}
		}
		return ctx, err
	}
}

// isAuthRoute reports whether the rest of a path after /v1/auth/ is one segment, or a form with an
// appended path.
func isAuthRoute(rest string) bool {
	form, appended, hasMore := strings.Cut(rest, "/")
	if !hasMore {
		return rest != ""
	}
	return form == "matching" || (form == "named" && strings.Contains(appended, "/"))
}

// isPolicy is needed because the name of a policy may contain slashes, which callers escape.
func (w *Watcher) isPolicy(name string) bool {
	_, err := w.Policies().Policy(name)
	return err == nil
}

// AuthObserver returns a function that takes the result of each check of /v1/auth, whose callers pass the
// access check even if they are refused.
func (w *Watcher) AuthObserver() func(error) {
	tally := w.Tally(listener, "/v1/auth")
	return func(err error) {
		if !errors.Is(err, door.ErrUnauthenticated) { // noteError says all that there is to say
			tally.Add(err)
		}
		if err != nil {
			w.noteError(fromGateway, err)
		}
	}
}
