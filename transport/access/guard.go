package access

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// Config configures a Guard. Book and Now are required.
type Config struct {
	// Now returns the current time. It is normally time.Now.
	Now func() time.Time
	// Book returns this node's current view of the cluster's tokens.
	Book func() *Book
	// Learned reports whether the node has synchronized with its cluster, and so knows whether the
	// cluster has tokens. Default: always true.
	Learned func() bool
	// Own lists the hashes of admin tokens that are valid on this node regardless of the Book, for
	// example from a local file. If there are any, authentication is enforced. Guard.SetOwn
	// replaces them.
	Own []Hash
	// Routes has the roles of further HTTP routes. Default: those require Admin.
	Routes Routes
	// Logger receives a warning about rejected callers at most once a minute. Default: no logging.
	Logger *slog.Logger
}

// A Guard authenticates and authorizes callers at a node's listeners. Until the first token exists,
// local callers may do anything, and others may only check and read metrics. From then on, every caller
// of a non-loopback listener needs a token. For other calls than those, a request with a forwarding
// header is never local. A token that is presented is enforced on every listener, so that its
// permissions can be tested on loopback. A Guard is safe for concurrent use.
type Guard struct {
	cfg          Config
	own          entry
	ownHashes    atomic.Pointer[[]Hash] // Config.Own, or the last argument of SetOwn
	refused      atomic.Uint64
	withoutToken atomic.Uint64
	lastRemote   atomic.Pointer[remoteCall] // that the first token would lock out
	loggedAt     atomic.Int64               // Unix time of the last log message
}

// New returns a Guard for cfg.
func New(cfg Config) *Guard {
	if cfg.Learned == nil {
		cfg.Learned = func() bool { return true }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	g := &Guard{cfg: cfg, own: entry{Token: Token{Name: OwnTokenName, Role: Admin}, usable: true}}
	g.SetOwn(cfg.Own)
	return g
}

// SetOwn replaces the tokens of Config.Own. It applies from the next call on.
func (g *Guard) SetOwn(hashes []Hash) { g.ownHashes.Store(&hashes) }

// Refused returns the number of rejected calls.
func (g *Guard) Refused() uint64 { return g.refused.Load() }

// WithoutToken returns the number of calls without a token that were admitted because of Door.Free.
func (g *Guard) WithoutToken() uint64 { return g.withoutToken.Load() }

// isOpen reports whether no token exists, so that checks need none.
func (g *Guard) isOpen() bool { return len(*g.ownHashes.Load()) == 0 && g.cfg.Book().IsEmpty() }

// Door holds the access rules of one listener.
type Door struct {
	// Loopback means that only local programs can reach the listener. They need no token.
	Loopback bool
	// Serves reports whether the listener serves calls that require the given role. Default: it
	// serves all calls.
	Serves func(needed Role) bool
	// Elsewhere names the listener that serves the other calls, for error messages.
	Elsewhere string
	// Free lists roles whose calls need no token, so that tokens can be rolled out to callers
	// gradually. A token that is presented is still enforced.
	Free []Role
	// Certificate requires a client certificate that the listener has verified.
	Certificate bool
	// Anonymous, if set, can reject a call that would be admitted without a token. It is not called
	// for /v1/auth, whose headers come from a gateway's clients.
	Anonymous func(c *door.Caller, needed Role) error
}

// Hook returns the authentication hook for the listener d.
func (g *Guard) Hook(d Door) door.Authenticate {
	return func(ctx context.Context, c *door.Caller) (context.Context, error) {
		needed, listed, _ := g.cfg.Routes.Of(c.Method)
		if needed == public {
			return ctx, nil
		}
		audited := needed == Admin // admin calls may make changes
		if audited && g.grantsReset(c) {
			needed = Check
		}
		if d.Serves != nil && !d.Serves(needed) {
			err := fmt.Errorf("%w: this address does not serve this call: use %s", door.ErrForbidden, d.Elsewhere)
			if needed == Admin && isReset(c.Method) {
				err = fmt.Errorf("%w; here, %s", err, resetAdvice)
			}
			return nil, err
		}
		e, err := g.authorize(&d, c, needed, listed)
		if err == nil && e == nil && d.Anonymous != nil && !isGateway(c.Method) {
			err = d.Anonymous(c, needed)
		}
		if err == nil && e != nil {
			ctx = context.WithValue(ctx, tokenKey{}, e)
		}
		if err == nil && audited {
			ctx = g.withLockout(WithWho(ctx, identify(c, e)))
		}
		// Return unless there are restrictions for Enforce.
		if err == nil && (e == nil || needed == Admin || e.Policies == nil && e.limit == nil) {
			return ctx, nil
		}
		if err != nil {
			g.recordRejection(c, err)
			if !isGateway(c.Method) {
				return nil, err
			}
		}
		return context.WithValue(ctx, callerKey{}, &caller{e, err, g, c}), nil
	}
}

// isGateway reports whether method is a gateway's authorization subrequest. A gateway would relay a
// 401 to its client, who would be asked to log in through no fault of their own. The hook therefore
// lets such a call through and Enforce fails it, so that the handler responds with 500.
func isGateway(method string) bool {
	_, path, _ := strings.Cut(method, " ")
	return path == "/v1/auth" || strings.HasPrefix(path, "/v1/auth/")
}

var (
	errNoToken = fmt.Errorf("%w: this node requires an access token: send the header \"Authorization: Bearer %s...\", "+
		"or X-Drossel-Token from a gateway; create a token with drossel token new", door.ErrUnauthenticated, Prefix)
	errUnknown = fmt.Errorf("%w: unknown access token: drossel token list shows the existing tokens; "+
		"local callers of a node that listens on loopback need none", door.ErrUnauthenticated)
	errRevoked = fmt.Errorf("%w: the access token was revoked: create another with drossel token new",
		door.ErrUnauthenticated)
	errExpired = fmt.Errorf("%w: the access token has expired: create another with drossel token new",
		door.ErrUnauthenticated)
	errNewer = fmt.Errorf("%w: the access token was created by a newer version, and has settings that this node "+
		"does not support: update the node", door.ErrForbidden)
	errNoCertificate = fmt.Errorf("%w: this address requires a client certificate issued by a CA in its --tls-client-ca",
		door.ErrUnauthenticated)
	errNotSynced = fmt.Errorf("%w: this node has not synchronized with its cluster yet, and does not know the "+
		"access tokens: retry, or use another node", policy.ErrUnavailable)
	errNotLocal = fmt.Errorf("%w: the cluster has no access token, so other machines and proxies get only checks, "+
		"health and metrics: run drossel token generate, and start the nodes with the result in "+
		"DROSSEL_ADMIN_TOKEN or --admin-token-file", door.ErrForbidden)
)

// authorize decides whether a caller may make a call that requires the role needed, or one of listed.
// It returns the entry of the caller's token, or nil if the caller is admitted without one.
func (g *Guard) authorize(d *Door, c *door.Caller, needed Role, listed []Role) (*entry, error) {
	if d.Certificate && (c.TLS == nil || len(c.TLS.VerifiedChains) == 0) {
		return nil, errNoCertificate
	}
	isRelayed := isAdministration(c, needed) && door.IsForwarded(c.Header)
	if g.isOpen() {
		return nil, g.authorizeOpen(d, c, needed, isRelayed)
	}
	isTrusted := d.Loopback && !isRelayed
	free := isTrusted || slices.Contains(d.Free, needed)
	// If a gateway needs no token, ignore any in its request. The token may come from the gateway's
	// client, who must not be able to get the gateway rejected.
	if !free || !isGateway(c.Method) {
		e, err := g.presentedToken(c)
		if errors.Is(err, errUnknown) && needed == Check && !g.cfg.Learned() {
			return nil, errNotSynced
		}
		if err != nil {
			return nil, err
		}
		if e != nil {
			return e, e.permits(c, needed, listed)
		}
	}
	switch {
	case isTrusted:
		return nil, nil
	case free:
		g.withoutToken.Add(1)
		return nil, nil
	}
	return nil, errNoToken
}

// authorizeOpen decides about a call while no token exists.
func (g *Guard) authorizeOpen(d *Door, c *door.Caller, needed Role, isRelayed bool) error {
	switch {
	case d.Loopback && !isRelayed, slices.Contains(d.Free, needed):
	case !isAdministration(c, needed):
		g.noteRemote(c)
	case isRelayed || !isLocal(c.Address):
		return errNotLocal
	}
	return nil
}

// isAdministration reports whether c is neither a check nor a request for metrics.
func isAdministration(c *door.Caller, needed Role) bool {
	_, path, _ := strings.Cut(c.Method, " ")
	return needed != Check && path != "/metrics"
}

// presentedToken returns the entry of the caller's token, or nil if the caller presents none.
// Gateways forward their clients' Authorization header, so they have their own header,
// X-Drossel-Token, which takes precedence. If that header is invalid in a gateway's request,
// Authorization is still tried: the gateway may authenticate with it, and its clients may have set
// the other header.
func (g *Guard) presentedToken(c *door.Caller) (e *entry, err error) {
	book := g.cfg.Book()
	if text := firstValue(c.Header("X-Drossel-Token")); text != "" {
		if e, err = g.lookup(book, text); err == nil || !isGateway(c.Method) {
			return e, err
		}
	}
	scheme, text, _ := strings.Cut(firstValue(c.Header("Authorization")), " ")
	if text = strings.TrimSpace(text); text == "" || !strings.EqualFold(scheme, "Bearer") {
		return nil, err
	}
	e, bearerErr := g.lookup(book, text)
	if bearerErr != nil && !strings.HasPrefix(text, Prefix) { // the token is meant for another service
		return nil, err
	}
	return e, bearerErr
}

func firstValue(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return strings.TrimSpace(values[0])
}

// lookup returns the entry of the token with the given text, or an error if the token is not valid.
// It compares only hashes, so its timing reveals nothing about the tokens' texts.
func (g *Guard) lookup(book *Book, text string) (*entry, error) {
	hash := HashOf(text)
	for _, own := range *g.ownHashes.Load() {
		if own == hash {
			return &g.own, nil
		}
	}
	if book.IsEmpty() {
		return nil, errUnknown
	}
	e := book.entries[hash]
	switch {
	case e == nil:
		return nil, errUnknown
	case !e.Revoked.IsZero():
		return nil, errRevoked
	case !e.usable:
		return nil, errNewer
	case !e.Ends.IsZero() && e.isExpired(g.cfg.Now()):
		return nil, errExpired
	}
	return e, nil
}

// permits returns an error unless the token's role and networks allow this call.
func (e *entry) permits(c *door.Caller, needed Role, listed []Role) error {
	if e.Role == Check && needed == Admin && isReset(c.Method) {
		return fmt.Errorf("%w: access token %q may not reset keys: %s", door.ErrForbidden, e.Name, resetAdvice)
	}
	if !e.Role.includes(needed) && !slices.Contains(listed, e.Role) {
		return fmt.Errorf("%w: this call requires the role %s, but access token %q has the role %s",
			door.ErrForbidden, needed, e.Name, e.Role)
	}
	if len(e.Networks) == 0 {
		return nil
	}
	from, err := netip.ParseAddrPort(c.Address)
	addr := from.Addr().Unmap().WithZone("")
	for _, n := range e.Networks {
		if err == nil && n.Contains(addr) {
			return nil
		}
	}
	return fmt.Errorf("%w: access token %q is not valid from the address %s", door.ErrForbidden, e.Name, addr)
}

// TenantOf returns the tenant name if the caller presented a token with the role Tenant, or else
// "".
func TenantOf(ctx context.Context) string {
	if e, ok := ctx.Value(tokenKey{}).(*entry); ok && e.Role == Tenant {
		return e.Name
	}
	return ""
}

func isLocal(address string) bool {
	from, err := netip.ParseAddrPort(address)
	return err == nil && from.Addr().Unmap().IsLoopback()
}

// logInterval is the minimum time between log messages about rejected callers, who must not be able
// to fill the disk.
const logInterval = time.Minute

// recordRejection counts a rejected call, and logs it at most once per logInterval.
func (g *Guard) recordRejection(c *door.Caller, err error) {
	n := g.refused.Add(1)
	last, now := g.loggedAt.Load(), g.cfg.Now().Unix()
	if now-last < int64(logInterval/time.Second) || !g.loggedAt.CompareAndSwap(last, now) {
		return
	}
	g.cfg.Logger.Warn("rejecting callers, most recently this one; if it is yours, "+
		"compare its access token with drossel token list",
		"refused", n, "from", c.Address, "call", g.redactCall(c.Method), "error", err)
}

// redactCall prepares a call's name for the log. It truncates the name, and removes any key from
// the path, because keys may be secrets.
func (g *Guard) redactCall(call string) string {
	method, path, _ := strings.Cut(call, " ")
	for prefix := range g.cfg.Routes {
		if strings.HasSuffix(prefix, "/") && strings.HasPrefix(path, prefix) {
			return method + " " + prefix + "..."
		}
	}
	return call[:min(len(call), 100)]
}

// OwnTokenName is the name of a node's own admin token. It completes "the token ...".
const OwnTokenName = "of this node"
