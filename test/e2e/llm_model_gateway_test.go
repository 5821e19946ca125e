package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/llm"
)

// gatewayVariable has the settings of a gateway to language models: with it this program is one, as users would write it.
const gatewayVariable = "DROSSEL_TEST_GATEWAY"

type gatewaySettings struct {
	Nodes []string // their gRPC addresses
	API   string   // the URL of the provider
}

// tenantHeader says whose call it is. In a service somebody would have checked that.
const tenantHeader = "X-Tenant"

// booked is what a gateway says about one call: what was reserved for it, and what it came to. A call may be in several lines.
type booked struct {
	Addr          string // of the gateway, in its first line
	Call, Tenant  string
	Model         string
	Reserved      map[string]int64 // by unit
	Done          bool
	Used          map[string]int64 // what is missing counts as it was reserved
	Estimated     bool
	Problem       string
	reservationID string
}

// gatewayLog has a Limiter say what it reserves.
type gatewayLog struct {
	llm.Limiter
	mu    sync.Mutex
	to    *json.Encoder
	calls map[string]string // by ID of their reservation
}

func (g *gatewayLog) say(b booked) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b.reservationID != "" && b.Call != "" {
		g.calls[b.reservationID] = b.Call
	} else if b.reservationID != "" {
		b.Call = g.calls[b.reservationID]
	}
	if err := g.to.Encode(b); err != nil {
		panic(err) // the test has gone
	}
}

func (g *gatewayLog) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	res, err := g.Limiter.Reserve(ctx, r)
	if err == nil && res.Allowed {
		g.say(booked{Call: r.Attributes["call"], Tenant: r.Attributes["tenant"], Reserved: res.Costs, reservationID: res.ID})
	}
	return res, err
}

func (g *gatewayLog) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	res, err := g.Limiter.Extend(ctx, id, to)
	if err == nil && res.Allowed {
		g.say(booked{Reserved: to, reservationID: id})
	}
	return res, err
}

func (g *gatewayLog) done(c llm.Call) {
	b := booked{Call: c.Request.Header.Get(provider.CallHeader), Tenant: c.Request.Header.Get(tenantHeader), Model: c.Model, Done: true, Used: c.Used, Estimated: c.Estimated}
	if c.Err != nil {
		b.Problem = c.Err.Error()
	}
	g.say(b)
}

// serveModels is the gateway. It ends when it is told to, or killed.
func serveModels(settings string) error {
	var s gatewaySettings
	if err := json.Unmarshal([]byte(settings), &s); err != nil {
		return err
	}
	upstream, err := url.Parse(s.API)
	if err != nil {
		return err
	}
	client, err := api.Dial(api.ClientConfig{Endpoints: s.Nodes, Deadline: patience / 2, SettleDeadline: patience, Fallback: api.FallbackError})
	if err != nil {
		return err
	}
	defer client.Close()
	books := &gatewayLog{Limiter: client, to: json.NewEncoder(os.Stdout), calls: make(map[string]string)}
	limited := &llm.Gateway{Limiter: books, Options: llm.Options{
		Attributes: func(r *http.Request) map[string]string {
			return map[string]string{"tenant": r.Header.Get(tenantHeader), "call": r.Header.Get(provider.CallHeader)}
		},
		Done: books.done, FailClosed: true, Life: 2 * time.Second,
	}}
	quiet := log.New(io.Discard, "", 0) // answers break off on purpose
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(upstream) }, Transport: &http.Transport{MaxIdleConnsPerHost: 100}, ErrorLog: quiet,
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	books.say(booked{Addr: l.Addr().String()})
	server := &http.Server{Handler: limited.Handler(proxy), ErrorLog: quiet}
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGTERM)
	go server.Serve(l)
	<-ended
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		return err
	}
	return limited.Wait(ctx)
}

// modelGateway is a running gateway.
type modelGateway struct {
	url            string
	cmd            *exec.Cmd
	stdout, stderr output
	ended          chan struct{}
}

// startModelGateway starts a gateway that asks daemons. It is killed when the test ends.
func startModelGateway(t *testing.T, api string, nodes ...*daemon) *modelGateway {
	t.Helper()
	s := gatewaySettings{API: api}
	for _, d := range nodes {
		s.Nodes = append(s.Nodes, d.grpc)
	}
	settings, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	g := &modelGateway{ended: make(chan struct{}), cmd: exec.Command(program)}
	g.cmd.Env = append(os.Environ(), gatewayVariable+"="+string(settings), endsAtOnce)
	g.cmd.Stdout, g.cmd.Stderr = &g.stdout, &g.stderr
	if err := g.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = g.cmd.Wait() // how it ended is in ProcessState
		close(g.ended)
	}()
	t.Cleanup(func() {
		g.end(t, os.Kill)
		sound(t, g.stderr.String())
	})
	waitFor(t, "a gateway to listen", func() bool {
		if all := g.says(t); len(all) > 0 {
			g.url = "http://" + all[0].Addr
		}
		return g.url != ""
	})
	return g
}

// end ends the gateway, and waits for that.
func (g *modelGateway) end(t *testing.T, by os.Signal) {
	t.Helper()
	_ = g.cmd.Process.Signal(by) // it fails if it has ended
	select {
	case <-g.ended:
	case <-time.After(patience):
		t.Fatal("the gateway does not end")
	}
}

// says returns what the gateway has said so far.
func (g *modelGateway) says(t *testing.T) (all []booked) {
	t.Helper()
	for line := range strings.Lines(g.stdout.String()) {
		var b booked
		if !strings.HasSuffix(line, "\n") { // it was killed, or has not said all yet
			break
		}
		if err := json.Unmarshal([]byte(line), &b); err != nil {
			t.Fatal(fmt.Errorf("a gateway says %q: %w", line, err))
		}
		all = append(all, b)
	}
	return all
}
