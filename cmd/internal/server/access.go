package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/keyfiles"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// accessFlags configures authentication and authorization of callers.
type accessFlags struct {
	tokenFile      string
	anonymousRoles []string      // roles that need no token
	adminToken     []access.Hash // hash of the token at startup
	tls            tlsFlags
	hosts          api.HostCheck
	lockout        lockout
	admin          string        // separate address for everything but checks
	guard          *access.Guard // set by setUpGuard
}

func (f *accessFlags) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.admin, "admin", "",
		"`HOST:PORT` of a separate listener for administration and metrics, over HTTP and gRPC; --http and --grpc"+
			" then serve only checks and health")
	f.tls.addTo(flags)
	flags.StringVar(&f.tokenFile, "admin-token-file", "",
		"`FILE` with an admin access token for this node, reloaded when it changes. With it, non-loopback "+
			"listeners require a token from the start. Give it to all nodes (default: the value of DROSSEL_ADMIN_TOKEN)")
	flags.StringSliceVar(&f.hosts.Allowed, "allowed-hosts", nil,
		"additional host `NAMES` of this node, such as *.example.com or that of a reverse proxy. To prevent DNS "+
			"rebinding, requests without a token for other public names are rejected on loopback and from web pages")
	flags.StringSliceVar(&f.anonymousRoles, "anonymous-roles", nil,
		"`ROLES` granted to callers without an access token while you roll tokens out: check, or check,read")
}

// prepare validates the flags and reads the admin token and the certificate.
func (f *accessFlags) prepare(log *slog.Logger) error {
	return errors.Join(f.prepareTokens(), f.tls.prepare(log))
}

func (f *accessFlags) prepareTokens() error {
	for _, role := range f.anonymousRoles {
		if role != string(access.Check) && role != string(access.Read) {
			return fmt.Errorf("--anonymous-roles has %q, want check or read", role)
		}
	}
	var text string
	var err error
	switch value, isSet := os.LookupEnv(settings.AdminTokenVariable); {
	case f.tokenFile != "":
		if text, err = cli.ReadToken(f.tokenFile); err != nil {
			return fmt.Errorf("--admin-token-file: %w", err)
		}
	case isSet: // an empty value is a secret that was not resolved, and must not open the node
		if text, err = cli.ParseToken(settings.AdminTokenVariable, []byte(value)); err != nil {
			return err
		}
	default:
		return nil
	}
	f.adminToken = []access.Hash{access.HashOf(text)}
	return nil
}

// setUpGuard creates the guard, which checks callers against the node's access tokens.
func (f *accessFlags) setUpGuard(n *node.Node, log *slog.Logger) {
	f.lockout.start(n, log)
	f.guard = access.New(access.Config{
		Now: time.Now, Book: n.Tokens, Learned: n.KnowsTokens, Own: f.adminToken, Routes: api.Roles(), Logger: log,
	})
}

// watchTokenFile applies changes of --admin-token-file to the guard until stop is called.
func (f *accessFlags) watchTokenFile(log *slog.Logger) (stop func()) {
	if f.tokenFile == "" {
		return func() {}
	}
	current := f.adminToken
	follower := keyfiles.Follower{Names: keyfiles.Lasting(f.tokenFile), Logger: log}
	follower.Use = func(texts [][]byte) error {
		text, err := cli.ParseToken(f.tokenFile, texts[0])
		if err != nil {
			return err
		}
		own := []access.Hash{access.HashOf(text)}
		if slices.Equal(own, current) {
			return keyfiles.ErrUnchanged
		}
		current = own
		f.guard.SetOwn(own)
		return nil
	}
	return pollFiles(follower.Look)
}

// filePollInterval is how often files with tokens and credentials are checked for changes.
const filePollInterval = time.Second

// pollFiles calls poll every filePollInterval until stop is called.
func pollFiles(poll func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(onTheSecond(filePollInterval)):
				poll()
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// hook returns the access check for a listener that serves checks. Without --admin, such a listener
// serves all other calls too.
func (f *accessFlags) hook(addr string) door.Authenticate {
	d := f.endpoint(addr)
	if f.admin != "" {
		d.Serves = func(needed access.Role) bool { return needed == access.Check }
		d.Elsewhere = "the address of --admin"
	}
	return f.guard.Hook(d)
}

// adminHook returns the access check for the --admin listener, which serves everything but checks.
func (f *accessFlags) adminHook(addr string) door.Authenticate {
	d := f.endpoint(addr)
	d.Serves = func(needed access.Role) bool { return needed != access.Check }
	d.Elsewhere = "the address of --http or --grpc"
	return f.guard.Hook(d)
}

// endpoint describes the listener at addr to the guard.
func (f *accessFlags) endpoint(addr string) access.Door {
	d := access.Door{Loopback: !node.OffLoopback(addr), Certificate: f.tls.files.ClientCA != ""}
	loopback := d.Loopback
	d.Anonymous = func(c *door.Caller, needed access.Role) error {
		if !loopback && !slices.Contains(f.anonymousRoles, string(needed)) {
			if err := f.lockout.check(needed); err != nil {
				return err
			}
		}
		return f.hosts.Check(c, needed, loopback)
	}
	for _, role := range f.anonymousRoles {
		d.Free = append(d.Free, access.Role(role))
	}
	return d
}

func (f *accessFlags) metrics() []prometheus.Collector {
	return append(f.tls.metrics(),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "drossel_callers_refused_total",
			Help: "Calls that were refused because they had no access token that permits them.",
		}, func() float64 { return float64(f.guard.Refused()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "drossel_callers_without_token_total",
			Help: "Calls without an access token that were admitted because of --anonymous-roles.",
		}, func() float64 { return float64(f.guard.WithoutToken()) }),
	)
}
