package api

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

const maxBlockList = 48 << 20 // a million of the longest IPv6 networks

func (a *Admin) blockRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/blocks", a.blocks),
		web.Post("/v1/blocks", small, a.addBlock),
		web.Post("/v1/blocks/remove", small, a.removeBlock),
		web.Post("/v1/blocks/lists", maxBlockList, a.importBlockList),
		web.Post("/v1/blocks/lists/remove", small, a.removeBlockList),
	}
}

func (a *Admin) blocks(r *http.Request) (out node.BlockStatus, err error) {
	var network netip.Prefix
	if query := r.URL.Query(); query.Has("network") {
		if network, err = web.ParseNetwork(query.Get("network")); err != nil {
			return out, err
		}
	}
	return a.Node.Blocks(r.Context(), network)
}

// BlockRequest is the body of POST /v1/blocks.
type BlockRequest struct {
	Network   string  `json:"network"`
	Reason    string  `json:"reason,omitempty"`
	ExpiresAt *string `json:"expires_at,omitempty"`
	Force     bool    `json:"force,omitempty"`
}

func (a *Admin) addBlock(r *http.Request, in *BlockRequest) (out node.BlockStatus, err error) {
	network, networkErr := web.ParseNetwork(in.Network)
	until, expiryErr := parseExpiry(in.ExpiresAt)
	if err := cmp.Or(networkErr, expiryErr); err != nil {
		return out, err
	}
	for _, trusted := range a.Proxies {
		if !in.Force && unmapped(trusted).Overlaps(unmapped(network)) {
			return out, invalid("%s overlaps %s of --trusted-networks, so it may block everybody whose address "+
				"a proxy fails to report: block the client's own address, or use --force", network, trusted)
		}
	}
	return a.Node.AddBlock(withReason(r, in.Reason), network, until, in.Force)
}

func unmapped(network netip.Prefix) netip.Prefix {
	if network.Addr().Is4In6() && network.Bits() >= 96 {
		return netip.PrefixFrom(network.Addr().Unmap(), network.Bits()-96)
	}
	return network
}

type removeBlockRequest struct {
	BlockRequest `only:"network reason"`
}

func (a *Admin) removeBlock(r *http.Request, in *removeBlockRequest) (node.BlockStatus, error) {
	network, err := web.ParseNetwork(in.Network)
	if err != nil {
		return node.BlockStatus{}, err
	}
	return a.Node.RemoveBlock(withReason(r, in.Reason), network)
}

// BlockListRequest is the body of POST /v1/blocks/lists.
type BlockListRequest struct {
	Name     string         `json:"name"`
	Reason   string         `json:"reason,omitempty"`
	Networks []netip.Prefix `json:"networks,omitempty"`
	Force    bool           `json:"force,omitempty"`
}

func (a *Admin) importBlockList(r *http.Request, in *BlockListRequest) (node.BlockListStatus, error) {
	return a.Node.ImportBlockList(withReason(r, in.Reason), in.Name, in.Networks, a.Proxies, in.Force)
}

type removeBlockListRequest struct {
	BlockListRequest `only:"name reason"`
}

func (a *Admin) removeBlockList(r *http.Request, in *removeBlockListRequest) (node.BlockListStatus, error) {
	return a.Node.RemoveBlockList(withReason(r, in.Reason), in.Name)
}

// withReason returns the context of r. A reason from the body replaces that of the header.
func withReason(r *http.Request, reason string) context.Context {
	who := access.WhoOf(r.Context())
	who.Reason = cmp.Or(reason, who.Reason)
	return access.WithWho(r.Context(), who)
}
