package api

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"
)

// A name is resolved more often while its nodes are down, because they may have been replaced.
const (
	lookUpIfAllUp    = 30 * time.Second
	lookUpIfSomeDown = 5 * time.Second
	lookUpIfAllDown  = time.Second
)

// lookUpHost is a variable for tests.
var lookUpHost = func(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}

// isDirectName reports whether the host of addr is a name that may have several nodes, and that no proxy
// resolves. A single connection would stay with the first address, even if that node hangs.
func isDirectName(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // validated by parseTarget
	if _, err := netip.ParseAddr(host); err == nil || host == "" || host == "localhost" || host == "unix" {
		return false
	}
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: addr}})
	return proxy == nil && err == nil
}

// watchDNS keeps the endpoints of name, a HOST:PORT, in sync with its DNS records until the client
// is closed.
func (c *Client) watchDNS(name string, lookUp func(ctx context.Context, host string) ([]string, error)) {
	host, port, _ := net.SplitHostPort(name) // validated by parseTarget
	for failing := false; ; {
		ctx, cancel := context.WithTimeout(c.ctx, lookUpIfAllUp)
		ips, err := lookUp(ctx, host)
		cancel()
		if err == nil {
			var addrs []string
			for _, ip := range ips {
				addrs = append(addrs, net.JoinHostPort(ip, port))
			}
			c.setAddresses(name, addrs)
		} else if !failing && c.ctx.Err() == nil {
			c.cfg.Logger.Warn("DNS lookup failed, keeping the known node addresses; "+
				"check the name and the DNS server", "name", host, "err", err)
		}
		failing = err != nil
		for waited := time.Duration(0); waited < c.lookUpInterval(name); waited += lookUpIfAllDown {
			select {
			case <-c.ctx.Done():
				return
			case <-time.After(lookUpIfAllDown):
			}
		}
	}
}

func (c *Client) lookUpInterval(name string) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	var up, down bool
	for _, e := range c.endpoints {
		if e.name == name {
			up, down = up || e.isHealthy(), down || !e.isHealthy()
		}
	}
	switch {
	case !up:
		return lookUpIfAllDown
	case down:
		return lookUpIfSomeDown
	}
	return lookUpIfAllUp
}

// setAddresses replaces the endpoints of name with addrs. A removed endpoint is closed once its
// calls have finished.
func (c *Client) setAddresses(name string, addrs []string) {
	var idle []*endpoint
	seen := map[string]bool{}
	c.mu.Lock()
	c.endpoints = slices.DeleteFunc(c.endpoints, func(e *endpoint) bool {
		if e.name != name {
			return false
		}
		seen[e.addr] = true
		e.removed = !slices.Contains(addrs, e.addr)
		if e.isDrained() {
			idle = append(idle, e)
		}
		return e.removed
	})
	c.mu.Unlock()
	for _, e := range idle {
		e.close()
	}
	for _, addr := range addrs {
		if seen[addr] {
			continue
		}
		seen[addr] = true
		if err := c.addEndpoint(addr, name); err != nil {
			c.cfg.Logger.Warn("cannot connect to a node; check its address", "endpoint", addr, "err", err)
		}
	}
}
