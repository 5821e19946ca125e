package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Fallback says what a Client answers when no node has decided in time. A node that can't reach another goes by the limit's own rule, and
// that is an answer; this is for when no node could be asked. The zero Fallback allows.
type Fallback uint8

const (
	// FallbackAllow fails open: it admits the request. The FailClosed and OnError options of the
	// middleware, the interceptors, llm and pace take precedence.
	FallbackAllow Fallback = iota
	// FallbackDeny denies it, to be tried again in a second.
	FallbackDeny
	// FallbackError returns an error that wraps policy.ErrUnavailable, for the caller to decide.
	FallbackError
)

// ClientConfig says whom a Client asks. Only Endpoints has no default.
type ClientConfig struct {
	// Endpoints are the gRPC addresses of nodes, HOST:PORT, all or some of them; dns:///NAME:PORT stands for all addresses of a name, which is
	// looked up every 30 s, and within seconds if nodes stop answering. With TLS the certificate is to be for NAME.
	Endpoints []string
	// Deadline is how long a check or a reservation may take, beside its wait in a queue; a context that ends earlier counts.
	// Nodes wait no longer for owners and Redis than this allows, so keep it above their own deadlines.
	//
	// The default is 300 ms, and 20 ms while every node is known to be down: it cannot be connected to,
	// or its last call has timed out. A Deadline that is set applies in both cases.
	Deadline time.Duration
	// Fallback decides what no node has decided within Deadline.
	Fallback Fallback
	// SettleDeadline is how long Settle and Cancel go on asking while no node answers, as while the only one is restarted; a context that ends earlier
	// counts. Default: 5 s.
	SettleDeadline time.Duration
	// MaxWaiting bounds the checks that wait for a node to be asked; more are decided by Fallback at once. About half a kilobyte each.
	// As many may wait in queues of nodes; more are denied with policy.QueueFull. Default: 10,000.
	MaxWaiting int
	// Leases has the client decide checks that it makes more than about 20 times a second itself, with tokens that the owner of the key lends it. No
	// more is admitted for it. But Remaining is then an estimate, changes of limits and breakers take up to 1 s to arrive, and a program that ends
	// without Close loses the tokens that it has. Where more than 1,000 clients wait for one key, a denial is repeated for up to 10 s.
	// Default: nodes decide every check.
	Leases bool
	// Dialer makes the connection to an endpoint, given its HOST:PORT. Default: TCP, as gRPC makes it.
	Dialer func(ctx context.Context, addr string) (net.Conn, error)
	// TLS are the credentials of connections. Default: none, plain text.
	TLS credentials.TransportCredentials
	// Token is sent with each call: a BearerToken for nodes that ask for one. One that asks for a secure transport needs TLS. Default: none.
	Token credentials.PerRPCCredentials
	// Logger gets the state of each node at level Info, and failures at Warn. By default only the
	// beginning and end of an outage, and a refused token, are logged, to slog.Default.
	Logger *slog.Logger
}

// ErrClientConfig is wrapped by errors about the configuration of a client.
var ErrClientConfig = errors.New("client configuration")

// Validate says all that is wrong with the configuration. The error wraps ErrClientConfig.
func (c ClientConfig) Validate() (err error) {
	if len(c.Endpoints) == 0 {
		err = fmt.Errorf("%w: Endpoints is empty: name the gRPC address of at least one node", ErrClientConfig)
	}
	for _, e := range c.Endpoints {
		if _, _, wrong := target(e); wrong != nil {
			err = errors.Join(err, fmt.Errorf("%w: Endpoints has %q, want HOST:PORT or dns:///NAME:PORT: %w", ErrClientConfig, e, wrong))
		}
	}
	if c.Deadline < 0 {
		err = errors.Join(err, fmt.Errorf("%w: Deadline is %v, want a time above zero, or 0 for 300 ms", ErrClientConfig, c.Deadline))
	}
	if c.SettleDeadline < 0 {
		err = errors.Join(err, fmt.Errorf("%w: SettleDeadline is %v, want a time above zero, or 0 for 5 s", ErrClientConfig, c.SettleDeadline))
	}
	if c.MaxWaiting < 0 {
		err = errors.Join(err, fmt.Errorf("%w: MaxWaiting is %d, want a number above zero, or 0 for 10,000", ErrClientConfig, c.MaxWaiting))
	}
	if c.Fallback > FallbackError {
		err = errors.Join(err, fmt.Errorf("%w: Fallback is %d, want FallbackAllow, FallbackDeny or FallbackError", ErrClientConfig, c.Fallback))
	}
	if c.Token != nil && c.Token.RequireTransportSecurity() && (c.TLS == nil || c.TLS.Info().SecurityProtocol == "insecure") {
		err = errors.Join(err, fmt.Errorf("%w: Token must not be sent in plain text, it says: set TLS", ErrClientConfig))
	}
	return err
}

// Client asks nodes of a cluster, for a program that is none of them: Check is that of a node. It is what middleware takes.
//
// Nodes that are not connected, that say by gRPC's health checks that they take no checks, or that have not answered lately are not asked
// while others are, and come back by themselves; one that has not answered is asked by one call at a time if there is no other.
// A check goes to the owner of its key, if an earlier answer has named that. Other checks go to the nodes in turn, and so do those of a busy key,
// which is lent to each of them.
//
// Checks that come while others are on their way wait for those, and go together in one call; none waits for a timer. A check that a node
// has refused to decide is asked of another one. One whose answer was lost is not: it may have been charged, and a limiter that asks twice
// charges twice. Checks with an ID and all calls about reservations count once however often they come, so these are asked again. Make it with Dial. All
// methods are safe for concurrent use.
type Client struct {
	cfg    ClientConfig
	life   context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
	counts clientCounts
	keys   *keys
	held   holdings
	outage outageLog

	downDeadline time.Duration // replaces cfg.Deadline while every node is down
	resolvedBy   time.Time     // until then, names may still turn into endpoints

	refusedAt atomic.Int64 // when the log has said last that a node refuses this client, in Unix nanoseconds

	mu        sync.Mutex // guards:
	closed    bool
	queue     []*asking
	endpoints []*endpoint
	numbered  map[uint16]*endpoint
	reroutes  bool // a timer will call reroute
	turn      int
	waiting   int // calls that may wait in queues of nodes
}

// Dial returns a client, at once: it connects by itself, and is ready for checks, which wait until it has. The error says all that is wrong
// with the configuration.
func Dial(cfg ClientConfig) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	downDeadline := cfg.Deadline
	if cfg.Deadline == 0 {
		cfg.Deadline, downDeadline = defaultDeadline, defaultDownDeadline
	}
	if cfg.SettleDeadline == 0 {
		cfg.SettleDeadline = 5 * time.Second
	}
	if cfg.MaxWaiting == 0 {
		cfg.MaxWaiting = 10_000
	}
	loud := cmp.Or(cfg.Logger, slog.Default())
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Client{cfg: cfg, keys: newKeys(), numbered: make(map[uint16]*endpoint)}
	c.outage = outageLog{log: loud, endpoints: slices.Clone(cfg.Endpoints), fallback: cfg.Fallback}
	c.downDeadline, c.resolvedBy = downDeadline, time.Now().Add(cfg.Deadline)
	c.life, c.cancel = context.WithCancel(context.Background())
	if cfg.Leases {
		c.startLeasing()
	}
	for _, text := range cfg.Endpoints {
		addr, isName, _ := target(text) // Validate has nothing against it
		if isName {
			c.work.Go(func() { c.follow(addr, net.DefaultResolver.LookupHost) }) // ends with the client
			continue
		}
		if err := c.add(addr, ""); err != nil {
			c.Close()
			return nil, fmt.Errorf("%w: endpoint %q: %w", ErrClientConfig, text, err)
		}
	}
	return c, nil
}

// Check decides one request, as a node does. It blocks at most for the deadline, and then answers by the Fallback: DecidedBy is
// policy.Timeout, and Degraded is set. With a MaxWait, and a policy that has a queue, it also blocks until its turn: see Wait.
//
// The error wraps policy.ErrInvalid or policy.ErrUnknownPolicy if the request is wrong, policy.ErrUnavailable if the client is closed or
// the Fallback is FallbackError, or is the error of ctx. A check that is under way when ctx ends, or at its deadline, may be charged.
func (c *Client) Check(ctx context.Context, req policy.Request) (d policy.Decision, err error) {
	known, ok := c.decideHere(ctx, &req, &d)
	if ok {
		return d, nil
	}
	a, err := c.ask(ctx, &req, known)
	if err != nil {
		return policy.Decision{}, err
	}
	if d, err = c.finish(ctx, a, a.await(ctx)); req.NoWait && d.Wait() > 0 { // the API does not carry NoWait
		d.Allowed, d.Remaining = false, 0
		c.returnTurn(ctx, req, &d)
	}
	return d, err
}

// CheckBatch decides the requests as Check does each, and returns the results in the same order.
func (c *Client) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	results := make([]policy.Result, len(reqs))
	all := make([]*asking, len(reqs))
	for i := range reqs {
		if known, ok := c.decideHere(ctx, &reqs[i], &results[i].Decision); !ok {
			all[i], results[i].Err = c.ask(ctx, &reqs[i], known)
		}
	}
	var waiting sync.WaitGroup
	for i, a := range all {
		r := &results[i]
		if a == nil {
			continue
		}
		if err := a.await(ctx); errors.Is(err, errDeferred) {
			waiting.Go(func() { r.Decision, r.Err = c.finish(ctx, a, err) })
		} else {
			r.Decision, r.Err = c.finish(ctx, a, err)
		}
	}
	waiting.Wait()
	return results
}

// Close ends the client and returns when nothing of it runs any more. Checks under way fail. It is safe to call it again.
// It returns its leases first, which takes up to 0.8 s if nodes do not answer.
func (c *Client) Close() error {
	if c.cfg.Leases {
		c.held.stop()
	}
	c.mu.Lock()
	c.closed = true
	queue, endpoints := c.queue, c.endpoints
	c.queue, c.endpoints = nil, nil
	c.mu.Unlock()
	c.cancel()
	for _, a := range queue {
		a.answer(policy.Decision{}, errClosed)
	}
	for _, e := range endpoints {
		e.close()
	}
	c.work.Wait()
	return nil
}

var errClosed = fmt.Errorf("%w: the client is closed", policy.ErrUnavailable)
