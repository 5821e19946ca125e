package server

import (
	"context"
	"sync"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/store"
)

// watchDisks probes the directories of a store and a meter, which may be nil, until stop is called.
func watchDisks(s *store.Store, m *meter.Meter) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	if s != nil {
		watchers.Go(func() { s.Watch(ctx) })
	}
	if m != nil {
		watchers.Go(func() { m.Watch(ctx) })
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}
