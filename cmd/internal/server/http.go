package server

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/web"
)

// newHTTPServer returns an HTTP server that authenticates its callers with hook.
func (o *Options) newHTTPServer(
	ls *listeners, n *node.Node, strictClient *strict.Client, hook door.Authenticate,
) *http.Server {
	hook = ls.traces.Hook(ls.gateways.Hook(hook))
	lim, cfg := o.webConfig(ls, n, strictClient)
	cfg.Lean = &web.LeanConfig{Node: n.Name(), Authenticate: hook}
	cfg.AdmitBatch = ls.shares.overload.AdmitBatch
	count := ls.gateways.HTTP()
	cfg.Observe = func(path string, err error) {
		count(path, err)
		if ls.stopping.Load() && path == "/v1/check" { // a lean line passes no handler of a Drainer
			for _, d := range ls.drainers {
				d.Touch()
			}
		}
	}
	s := web.Server(ls.abortAuthUntilStarted(door.Handler(hook, web.Handler(lim, cfg))), o.node.Logger)
	if o.access.tls.certs != nil {
		configureHTTPS(s, o.node.Logger)
	}
	trackRemoteAddrs(s)
	return s
}

// webConfig connects the HTTP routes to the node. lim is nil if the API for checks is disabled.
func (o *Options) webConfig(ls *listeners, n *node.Node, strictClient *strict.Client) (lim web.Limiter, cfg web.Config) {
	admin := &api.Admin{Node: n, Logger: o.node.Logger, HasOwnToken: len(o.access.adminToken) > 0}
	admin.Proxies, _ = headers.ParseNetworks(o.auth.networks) // validate has checked them
	admin.LacksWebhook = !o.policies.hasWebhook
	if o.policies.refusesDurable {
		admin.Diskless = o.policies.refusal
	}
	cfg, registry := admin.Config(o.probe(strictClient))
	registry.MustRegister(ls.counts)
	registry.MustRegister(o.access.metrics()...)
	registry.MustRegister(ls.shares.metrics()...)
	registry.MustRegister(o.redisListener.metric())
	if ls.envoyOld != nil {
		registry.MustRegister(ls.envoyOld)
	}
	if ls.llmProxy != nil {
		registry.MustRegister(ls.llmProxy.Metrics()...)
	}
	if o.jwt.verifier != nil {
		registry.MustRegister(o.jwt.verifier.Metrics()...)
		admin.SuspensionGap = func() string { return o.jwt.suspensionGap(n.Policies()) }
	}
	if strictClient != nil {
		registry.MustRegister(strictClient)
	}
	cfg.Ready = ls.ready(n)
	cfg.Routes = append(cfg.Routes, api.DifferencesRoute(func() Differences { return ls.envoyOld.report(n.Name()) }))
	if l := ls.listener(door.HTTP, n); l != nil {
		lim, cfg.Reservations = l, l
	}
	if l := ls.listener(door.Auth, n); l != nil {
		cfg.Auth = o.auth.config(l, ls.styles)
		cfg.Auth.MayHaveProxies = !o.flags.Changed("trusted-proxies")
		o.jwt.configureGateways(cfg.Auth, n)
	}
	return lim, cfg
}

// forwardAuthFlags configures /v1/auth, which gateways call before they forward a request.
type forwardAuthFlags struct {
	attributes []string
	proxies    int
	networks   []string
	fail       string
}

func (f *forwardAuthFlags) addTo(flags *pflag.FlagSet) {
	flags.StringSliceVar(&f.attributes, "auth-attribute", nil,
		"attributes that /v1/auth reads from headers, as `NAME=HEADER,...`, in addition to method, host, route "+
			"and ip; NAME= disables one of those. If a NAME is repeated, the first header that a request has counts")
	flags.IntVar(&f.proxies, "trusted-proxies", 1,
		"`NUMBER` of your proxies that append to X-Forwarded-For, including the gateway that calls /v1/auth")
	flags.StringSliceVar(&f.networks, "trusted-networks", nil,
		"`NETWORKS` of your proxies, such as 10.0.0.0/8 or private, or none. Use it instead of --trusted-proxies if the "+
			"number of hops varies. --llm-proxy trusts only these")
	flags.StringVar(&f.fail, "auth-fail", "auto",
		"failure `MODE` of /v1/auth if a request cannot be decided: open admits it, closed returns 503, and auto "+
			"returns 503 only if it requires an API key or a JWT, or if the key of its JWT cannot be fetched. Envoy gets "+
			"a denial for a request that requires an API key. Only with open may a gateway fail open on such requests")
}

func (f *forwardAuthFlags) validate() (err error) {
	if f.fail != "open" && f.fail != "closed" && f.fail != "auto" {
		err = fmt.Errorf("--auth-fail is %q, want open or closed, or the default, auto", f.fail)
	}
	if f.proxies < 0 {
		err = errors.Join(err, fmt.Errorf("--trusted-proxies is %d, want 0 or more", f.proxies))
	}
	if f.proxies > 1 && len(f.networks) > 0 { // 1 is the default, which counts only the gateway
		err = errors.Join(err, errors.New("--trusted-proxies has no effect beside --trusted-networks: remove it, "+
			"and list the networks of all your proxies"))
	}
	if _, parseErr := headers.ParseNetworks(f.networks); parseErr != nil {
		err = errors.Join(err, fmt.Errorf("--trusted-networks: %w", parseErr))
	}
	_, attributesErr := f.headersByAttribute()
	return errors.Join(err, attributesErr)
}

// headersByAttribute returns --auth-attribute in the form of web.AuthConfig.Attributes.
func (f *forwardAuthFlags) headersByAttribute() (all map[string]string, err error) {
	all = make(map[string]string, len(f.attributes))
	for _, a := range f.attributes {
		name, header, found := strings.Cut(a, "=")
		switch earlier, repeated := all[name]; {
		case !found || name == "" || strings.ContainsAny(header, " ,:\t\r\n"):
			err = errors.Join(err, fmt.Errorf("--auth-attribute has %q, want NAME=HEADER, such as api_key=X-API-Key", a))
		case !repeated:
			all[name] = header
		case strings.EqualFold(earlier, header):
		case earlier == "" || header == "":
			err = errors.Join(err, fmt.Errorf("--auth-attribute both disables %s and names a header for it: remove one", name))
		case name == "ip":
			err = errors.Join(err, fmt.Errorf("--auth-attribute names %s and %s for ip, but clients can forge the one "+
				"that your proxies do not write: remove it", earlier, header))
		default:
			all[name] = earlier + "," + header
		}
	}
	return all, err
}

func (f *forwardAuthFlags) config(lim web.Limiter, styles []headers.Style) *web.AuthConfig {
	attributes, _ := f.headersByAttribute()
	networks, _ := headers.ParseNetworks(f.networks) // validate has checked them
	return &web.AuthConfig{
		TrustedNetworks: networks,
		Limiter:         lim,
		Attributes:      attributes,
		TrustedProxies:  f.proxies,
		Headers:         styles,
		FailClosed:      f.fail == "closed",
		FailOpen:        f.fail == "open",
	}
}
