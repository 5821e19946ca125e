package api

import (
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/health" // has a connection be ready only while the node says that it takes checks
	"google.golang.org/grpc/keepalive"

	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// endpoint is a node, as a client sees it.
type endpoint struct {
	addr         string
	name         string // HOST:PORT that stands for it; "" if it is configured by its address
	conn         *grpc.ClientConn
	checks       drosselv1.RateLimiterClient
	reservations drosselv1.ReservationsClient
	lines        lines

	// The client's lock guards:
	number    uint16    // by which keys know it
	node      string    // the name in its last answer
	askedAt   time.Time // when the last call with checks was sent
	fills     bool      // a call is about to leave, and takes along what waits then
	underWay  int       // calls with checks
	reserving int       // calls about reservations, and calls that wait
	leaves    bool      // it is not asked any more, and closed when nothing is under way
	ready     bool
	readyBy   time.Time     // while it is not ready: until when it may still be connecting
	rest      time.Duration // the last one
	restsTo   time.Time
}

const (
	// A node that has not answered in time is not asked for minRest, and each time for twice as long, up to maxRest.
	minRest, maxRest = 100 * time.Millisecond, 5 * time.Second
	// pingEvery is after how long a silent connection is pinged; one whose end has gone is noticed then.
	pingEvery, pingTimeout = 20 * time.Second, 5 * time.Second
	// minPing is how often a server lets clients ping.
	minPing = 10 * time.Second
)

// reconnect has a client try again within seconds to reach a node, however long that was away. By default gRPC waits up to two minutes.
var reconnect = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second},
	MinConnectTimeout: 5 * time.Second,
}

// AllowPings is an option that a gRPC server needs if clients made by Dial ask it: they ping a silent connection, and by default gRPC ends
// connections that are pinged more often than every five minutes.
func AllowPings() grpc.ServerOption {
	return grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPing, PermitWithoutStream: true})
}

// service has gRPC ask a node's health, which takes a balancer even where there is one address. A call whose fate is unknown is not repeated.
const service = `{"loadBalancingConfig": [{"round_robin": {}}], "healthCheckConfig": {"serviceName": "drossel.v1.RateLimiter"}}`

// target reads an endpoint as it is configured: an address, or a name that stands for several.
func target(text string) (addr string, isName bool, err error) {
	addr, isName = strings.CutPrefix(text, "dns:///")
	_, _, err = net.SplitHostPort(addr)
	return addr, isName, err
}

// add connects to one more node, which a name may stand for. It is the name that its certificate is for then.
func (c *Client) add(addr, name string) error {
	creds := c.cfg.TLS
	if creds == nil {
		creds = insecure.NewCredentials()
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(creds), grpc.WithDefaultServiceConfig(service), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingEvery, Timeout: pingTimeout, PermitWithoutStream: true}),
		grpc.WithConnectParams(reconnect), grpc.WithUserAgent("drossel-client"), grpc.WithIdleTimeout(0),
		// With windows that adapt, gRPC sends a ping after nearly every answer.
		grpc.WithStaticStreamWindowSize(maxCall), grpc.WithStaticConnWindowSize(maxCall),
	}
	//lint:ignore SA1019 who has set a name in the credentials still means it
	if name != "" && creds.Info().ServerName == "" {
		options = append(options, grpc.WithAuthority(name))
	}
	if c.cfg.Dialer != nil {
		options = append(options, grpc.WithContextDialer(c.cfg.Dialer))
	}
	if c.cfg.Token != nil {
		options = append(options, grpc.WithPerRPCCredentials(c.cfg.Token))
	}
	conn, err := grpc.NewClient("passthrough:///"+addr, options...)
	if err != nil {
		return err
	}
	e := &endpoint{addr: addr, name: name, conn: conn, checks: drosselv1.NewRateLimiterClient(conn), reservations: drosselv1.NewReservationsClient(conn)}
	e.readyBy = time.Now().Add(c.cfg.Deadline)
	e.lines.all = []*line{{conn: conn}}
	e.lines.dial = func() (*grpc.ClientConn, error) {
		return grpc.NewClient(conn.Target(), append(slices.Clip(options), grpc.WithIdleTimeout(idleLine))...)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return conn.Close()
	}
	c.endpoints = append(c.endpoints, e)
	c.numberLocked(e)
	conn.Connect()
	c.work.Go(func() { c.watch(e) }) // ends when the connection is closed
	return nil
}

// watch notes if an endpoint can be asked.
func (c *Client) watch(e *endpoint) {
	for state := e.conn.GetState(); state != connectivity.Shutdown; state = e.conn.GetState() {
		ready := state == connectivity.Ready
		c.mu.Lock()
		changed := ready != e.ready
		if state == connectivity.TransientFailure {
			e.readyBy = time.Time{}
		} else if changed {
			e.readyBy = time.Now().Add(c.cfg.Deadline)
		}
		if e.ready = ready; changed {
			c.sendLocked()
		}
		c.mu.Unlock()
		if changed {
			c.cfg.Logger.Info("a node can be asked, or no more", "endpoint", e.addr, "ready", ready)
		}
		if state == connectivity.Idle {
			e.conn.Connect()
		}
		if !e.conn.WaitForStateChange(c.life, state) {
			return
		}
	}
}

// takes says whether an endpoint can be asked. After a rest it is asked once, to find out, and during it if it has to be.
func (e *endpoint) takes(now time.Time, anyhow bool) bool {
	switch {
	case !e.ready:
		return false
	case e.rest == 0:
		return e.underWay < window
	}
	return e.underWay == 0 && (anyhow || !now.Before(e.restsTo))
}

// rests notes how a call went, and says whether the endpoint is not asked for a while.
func (e *endpoint) rests(now time.Time, err error, refused bool) bool {
	if !refused && !isLate(err) {
		e.rest = 0
		return false
	}
	e.rest = min(max(minRest, 2*e.rest), maxRest)
	e.restsTo = now.Add(e.rest)
	return true
}

// closes says whether an endpoint that leaves has nothing under way any more.
func (e *endpoint) closes() bool { return e.leaves && e.underWay == 0 && e.reserving == 0 }

func (e *endpoint) close() { e.lines.close() }
