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

// Probe finds the facts of a Host by the settings of its node. What is empty is left out. Safe for concurrent use.
type Probe struct {
	DataDir, UsageDir string
	Doors             keyfiles.ServerFiles
	Peers             node.PeerTLS
	Redis             *strict.Client
	// BeforeStart says that directories may still be missing.
	BeforeStart bool

	writing singleflight.Group // by flag, so that a disk that hangs holds one goroutine only
}

// Host waits for disks and Redis until ctx ends.
func (p *Probe) Host(ctx context.Context, policies *policy.Set) Host {
	h := Host{Now: time.Now(), Needs: needsOf(policies), Certificates: p.certificates()}
	h.Directories = slices.DeleteFunc([]Directory{{Flag: DataDir, Path: p.DataDir}, {Flag: UsageDir, Path: p.UsageDir}}, func(d Directory) bool { return d.Path == "" })
	var all sync.WaitGroup
	for i, d := range h.Directories {
		all.Go(func() { h.Directories[i] = p.directory(ctx, d) })
	}
	if p.Redis != nil {
		h.Redis = p.Redis.Inspect(ctx)
	}
	all.Wait()
	return h
}

func needsOf(set *policy.Set) Needs {
	var strict, durable, metered []string
	for _, name := range set.Names() {
		p, _ := set.Policy(name) // the set has named it
		var limits []policy.Limit
		for _, v := range append([]*policy.Policy{p}, p.Variants()...) {
			limits = append(limits, v.Limits...)
		}
		if slices.ContainsFunc(limits, func(l policy.Limit) bool { return l.Consistency == policy.Strict }) {
			strict = append(strict, name)
		} else if slices.ContainsFunc(limits, func(l policy.Limit) bool { return l.IsDurable() && !l.Shadow && !l.InFlight }) {
			durable = append(durable, name)
		}
		if p.Usage != nil {
			metered = append(metered, name)
		}
	}
	return Needs{Names(strict), Names(durable), Names(metered)}
}

// TryPorts opens all ports together, notes in them what fails, and closes them again.
func TryPorts(ports []Port) {
	opened := make(map[string]string) // flags, by network and port
	for i := range ports {
		p := &ports[i]
		_, number, _ := net.SplitHostPort(p.Addr) // if it is wrong, listen says so
		socket, err := listen(p.Network, p.Addr)
		if err == nil {
			defer socket.Close()
			opened[p.Network+number] = p.Flag
		} else if p.Error, p.InUse = err.Error(), isInUse(err); p.InUse {
			p.Twice = opened[p.Network+number]
		}
	}
}

func listen(network, addr string) (io.Closer, error) {
	if network == "udp" {
		return net.ListenPacket(network, addr)
	}
	return net.Listen(network, addr)
}
