package api

import (
	"context"
	"net"
	"slices"
	"time"
)

// How often a name is looked up depends on how many of its nodes answer: they may have been replaced.
const (
	lookUpIfAllUp    = 30 * time.Second
	lookUpIfSomeDown = 5 * time.Second
	lookUpIfAllDown  = time.Second
)

// follow keeps the endpoints of name, a HOST:PORT, equal to its addresses until the client is closed.
func (c *Client) follow(name string, lookUp func(ctx context.Context, host string) ([]string, error)) {
	host, port, _ := net.SplitHostPort(name) // target has validated it
	for failing := false; ; {
		ctx, cancel := context.WithTimeout(c.life, lookUpIfAllUp)
		ips, err := lookUp(ctx, host)
		cancel()
		if err == nil {
			var addrs []string
			for _, ip := range ips {
				addrs = append(addrs, net.JoinHostPort(ip, port))
			}
			c.change(name, addrs)
		} else if !failing && c.life.Err() == nil {
			c.cfg.Logger.Warn("the name of the nodes could not be looked up, so the known addresses stay in use; "+
				"check the name and the DNS server", "name", host, "err", err)
		}
		failing = err != nil
		for waited := time.Duration(0); waited < c.lookUpInterval(name); waited += lookUpIfAllDown {
			select {
			case <-c.life.Done():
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
			up, down = up || e.isWell(), down || !e.isWell()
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

// change replaces the endpoints of a name with those of addrs.
func (c *Client) change(name string, addrs []string) {
	var idle []*endpoint
	known := map[string]bool{}
	c.mu.Lock()
	c.endpoints = slices.DeleteFunc(c.endpoints, func(e *endpoint) bool {
		if e.name != name {
			return false
		}
		known[e.addr] = true
		if e.leaves = !slices.Contains(addrs, e.addr); e.closes() {
			idle = append(idle, e)
		}
		return e.leaves
	})
	c.mu.Unlock()
	for _, e := range idle {
		e.close()
	}
	for _, addr := range addrs {
		if known[addr] {
			continue
		}
		known[addr] = true
		if err := c.add(addr, name); err != nil {
			c.cfg.Logger.Warn("a node can't be asked; check its address", "endpoint", addr, "err", err)
		}
	}
}
