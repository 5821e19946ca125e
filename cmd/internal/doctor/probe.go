package doctor

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/keyfiles"
	"github.com/drossel-dev/drossel/node/strict"
)

// A Probe collects the facts of a Host from a node's settings. It skips empty settings. A Probe is
// safe for concurrent use.
type Probe struct {
	DataDir, UsageDir string
	Listeners         keyfiles.ServerFiles
	Peers             node.PeerTLS
	Redis             *strict.Client
	Webhook           bool // one is configured
	// BeforeStart indicates that the directories may not exist yet.
	BeforeStart bool

	writing singleflight.Group // keyed by flag, so that a hung disk blocks only one goroutine
}

// Host collects the facts. It waits for disks and Redis until ctx is done.
func (p *Probe) Host(ctx context.Context, policies *policy.Set) Host {
	h := Host{Now: time.Now(), Needs: needsOf(policies), Certificates: p.certificates(), Webhook: p.Webhook}
	dirs := []Directory{{Flag: DataDir, Path: p.DataDir}, {Flag: UsageDir, Path: p.UsageDir}}
	h.Directories = slices.DeleteFunc(dirs, func(d Directory) bool { return d.Path == "" })
	var wg sync.WaitGroup
	for i, d := range h.Directories {
		wg.Go(func() { h.Directories[i] = p.directory(ctx, d) })
	}
	if p.Redis != nil {
		h.Redis = p.Redis.Inspect(ctx)
	}
	wg.Wait()
	return h
}

func needsOf(set *policy.Set) Needs {
	isStrict := func(l policy.Limit) bool { return l.Consistency == policy.Strict }
	isDurable := func(l policy.Limit) bool { return l.IsDurable() && !l.Shadow && !l.InFlight }
	var strict, durable, metered, notify []string
	for _, name := range set.Names() {
		p, _ := set.Policy(name) // the name comes from the set
		var limits []policy.Limit
		for _, v := range append([]*policy.Policy{p}, p.Variants()...) {
			limits = append(limits, v.Limits...)
		}
		if slices.ContainsFunc(limits, isStrict) {
			strict = append(strict, name)
		} else if slices.ContainsFunc(limits, isDurable) {
			durable = append(durable, name)
		}
		if p.Usage != nil {
			metered = append(metered, name)
		}
		if p.Notifies() {
			notify = append(notify, name)
		}
	}
	return Needs{Names(strict), Names(durable), Names(metered), Names(notify)}
}

// TryPorts listens on all ports at the same time, records any errors in ports, and closes the
// sockets again.
func TryPorts(ports []Port) {
	opened := make(map[string]string) // flags, by network and port
	for i := range ports {
		p := &ports[i]
		_, number, _ := net.SplitHostPort(p.Addr) // listen reports a malformed address
		socket, err := listen(p.Network, p.Addr)
		if err == nil {
			defer socket.Close()
			opened[p.Network+number] = p.Flag
		} else if p.Error, p.InUse = err.Error(), isInUse(err); p.InUse {
			p.Conflict = opened[p.Network+number]
		}
	}
}

func listen(network, addr string) (io.Closer, error) {
	if network == "udp" {
		return net.ListenPacket(network, addr)
	}
	return net.Listen(network, addr)
}
