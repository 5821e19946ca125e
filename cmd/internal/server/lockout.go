package server

import (
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/transport/access"
)

// A lockout keeps non-loopback listeners closed after a damaged data directory has lost the node's
// access tokens. A node without tokens would otherwise admit everybody.
type lockout struct {
	loss  store.TokenLoss
	node  *node.Node
	ended atomic.Bool
}

var errTokensLost = fmt.Errorf("%w: this node has lost its access tokens because its data directory was damaged: "+
	"ask another node, or see this node's log", policy.ErrUnavailable)

func (l *lockout) start(n *node.Node, log *slog.Logger) {
	l.node = n
	if l.loss.File != "" {
		log.Error("access tokens may be lost because drossel.db was damaged, so remote callers are refused until "+
			"another node provides them. Without one, restore a backup, start with --admin-token-file, or delete "+
			"this file and restart to admit everybody", "file", l.loss.File)
	}
}

// check returns an error if a call without a token must be refused.
func (l *lockout) check(needed access.Role) error {
	if l.loss.File == "" || l.ended.Load() || !l.node.Tokens().IsEmpty() {
		return nil
	}
	if l.loss.Certain {
		return errTokensLost
	}
	if needed == access.Check { // a cluster that never had tokens must keep deciding
		return nil
	}
	if l.node.Status().Members < 2 || !l.node.KnowsTokens() {
		return errTokensLost
	}
	l.ended.Store(true)    // the other members have none either
	os.Remove(l.loss.File) // if this fails, the members are asked again after a restart
	return nil
}
