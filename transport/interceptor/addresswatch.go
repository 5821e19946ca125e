package interceptor

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/attributekey"
)

// An addressWatch warns if addresses cannot distinguish callers, because they are a proxy's or
// missing.
type addressWatch struct {
	proxy     headers.ProxyWarning
	noAddress sync.Once
	checked   atomic.Int64
}

func newAddressWatch(opt *Options) *addressWatch {
	return &addressWatch{proxy: headers.ProxyWarning{
		Proxies: opt.proxies(), Logger: cmp.Or(opt.Logger, slog.Default()),
		Advice: "set TrustedNetworks or TrustedProxies of the interceptor to include the proxy, " +
			"and ClientIPHeader if it does not write x-forwarded-for",
	}}
}

// isDue reports whether to examine this call. It selects the first calls and a sample of the rest,
// because looking up absent metadata is slow.
func (w *addressWatch) isDue() bool {
	const first, oneIn = 1000, 256
	return w.checked.Load() < first && w.checked.Add(1) <= first || rand.Uint32()%oneIn == 0
}

// check examines a call that has no key from Options.Key.
func (w *addressWatch) check(ctx context.Context, opt *Options, req *policy.Request) {
	addr, ok := callerAddr(ctx, w.proxy.Proxies)
	if opt.Attributes != nil {
		if own, has := headers.Address(req.Attributes["ip"]); has {
			addr, ok = own, true
		} else if req.Policy == "" || attributekey.MayHaveKey(req.Attributes) {
			return
		}
	}
	if ok {
		w.proxy.Check(addr, func(name string) []string { return metadata.ValueFromIncomingContext(ctx, name) })
		return
	}
	w.noAddress.Do(func() {
		w.proxy.Logger.WarnContext(ctx, "a call has no IP address, as on a Unix socket, so limits by address "+
			"refuse it: set Options.Key of the interceptor, or TrustedProxies if a proxy sends the address")
	})
}
