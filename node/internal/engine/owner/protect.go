package owner

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

var protectCall = cluster.Call[bucket.ID, cluster.None]{Method: cluster.ProtectKey}

// Protect has the owner of a key call table.Table.Protect, and reports whether it has. It waits for
// another node until the given time of Cluster.Elapsed.
func (o *Owner) Protect(ctx context.Context, id bucket.ID, until time.Duration) bool {
	part := o.cl.PartitionOf(id)
	v := o.cl.View()
	if v.Owns(part) {
		o.Table.Protect(part, id)
		return true
	}
	link := v.Link(part)
	if link == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, until-o.cl.Elapsed())
	defer cancel()
	_, err := protectCall.Ask(ctx, o.cl.Peers, link.Member.ID, id)
	return err == nil
}

func (o *Owner) serveProtect(_ transport.Hello, id bucket.ID) (cluster.None, error) {
	o.Table.Protect(o.cl.PartitionOf(id), id)
	return cluster.None{}, nil
}
