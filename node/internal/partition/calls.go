package partition

import (
	"errors"

	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

// The bodies of these calls are binary. Packages ownership and transport have the codecs.
var (
	putGroupsCall = cluster.Call[[]byte, []byte]{Method: transport.PutGroups}
	getGroupsCall = cluster.Call[[]byte, []byte]{Method: transport.GetGroups}
	billsCall     = cluster.Call[[]byte, []byte]{Method: transport.Settle}
	getSavedCall  = cluster.Call[[]byte, []byte]{Method: transport.GetSaved, Slow: true}
)

var errFixed = errors.New("this node's members never change: it has nothing to do with ownership")

type handler = func(from transport.Hello, body []byte) ([]byte, error)

func (e *Manager) registerCalls(mux *cluster.Mux) {
	putGroupsCall.Handle(mux, e.requireOwnership(e.servePutGroups))
	getGroupsCall.Handle(mux, e.requireOwnership(e.serveGetGroups))
	billsCall.Handle(mux, e.requireOwnership(e.serveBills))
	getSavedCall.Handle(mux, e.serveGetSaved)
}

// requireOwnership wraps a handler that needs the ownership machine, which a static cluster lacks.
func (e *Manager) requireOwnership(serve handler) handler {
	return func(from transport.Hello, body []byte) ([]byte, error) {
		if e.machine == nil {
			return nil, errFixed
		}
		return serve(from, body)
	}
}
