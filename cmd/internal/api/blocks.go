package api

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/web"
)

// Blocks connects /v1/blocks to a node. A block that overlaps the networks of trusted proxies needs force.
func Blocks(n *node.Node, proxies []netip.Prefix) web.Blocks { return blockAPI{n, proxies} }

type blockAPI struct {
	node    *node.Node
	proxies []netip.Prefix
}

func (a blockAPI) List(ctx context.Context, network netip.Prefix) (any, error) {
	return a.node.Blocks(ctx, network)
}

func (a blockAPI) Add(ctx context.Context, network netip.Prefix, until time.Time, force bool) (any, error) {
	for _, trusted := range a.proxies {
		if !force && unmapped(trusted).Overlaps(unmapped(network)) {
			return nil, fmt.Errorf("%w: %s overlaps %s of --trusted-networks, so it may block everybody whose address "+
				"a proxy fails to report: block the client's own address, or use --force", policy.ErrInvalid, network, trusted)
		}
	}
	return a.node.AddBlock(ctx, network, until, force)
}

func unmapped(network netip.Prefix) netip.Prefix {
	if network.Addr().Is4In6() && network.Bits() >= 96 {
		return netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
	}
	return network
}

func (a blockAPI) Remove(ctx context.Context, network netip.Prefix) (any, error) {
	s, err := a.node.RemoveBlock(ctx, network)
	return s, notBlockedAsNotFound(err)
}

func (a blockAPI) Import(ctx context.Context, name string, networks []netip.Prefix, force bool) (any, error) {
	return a.node.ImportBlockList(ctx, name, networks, a.proxies, force)
}

func (a blockAPI) RemoveList(ctx context.Context, name string) (any, error) {
	s, err := a.node.RemoveBlockList(ctx, name)
	return s, notBlockedAsNotFound(err)
}

func notBlockedAsNotFound(err error) error {
	if errors.Is(err, node.ErrNotBlocked) {
		return fmt.Errorf("%w: %w", web.ErrNotFound, err)
	}
	return err
}
