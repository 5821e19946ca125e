package gossip

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Memberlist's own rounds are a second apart, so that an idle process sleeps in between. That is too slow for a
// join or a leave, and memberlist cannot be asked for a round. But it attaches its pending broadcasts to every
// ping, so after a change this node adds rounds of pings.

const (
	spreadInterval = 250 * time.Millisecond
	spreadFanOut   = 4
)

// spreadSoon makes spread send the broadcasts that are pending now.
func (t *traffic) spreadSoon() {
	select {
	case t.queued <- struct{}{}:
	default:
	}
}

// spread pings random members after each change, until its broadcast has been sent often enough. It returns when
// ctx has ended.
func (g *Gossip) spread(ctx context.Context) {
	var pings sync.WaitGroup
	defer pings.Wait()
	for pending := 0; ctx.Err() == nil; {
		if pending <= 0 || len(g.traffic.queued) > 0 {
			select {
			case <-ctx.Done():
				return
			case <-g.traffic.queued:
				pending = retransmits(g.roster.countOthers())
			}
		}
		targets := g.roster.processes()
		if len(targets) == 0 {
			pending = 0
			continue
		}
		rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
		for _, p := range targets[:min(len(targets), spreadFanOut)] {
			// An error means nothing: only memberlist's own probes raise a suspicion.
			pings.Go(func() { _, _ = g.list.Ping(p.name, net.UDPAddrFromAddrPort(p.addr)) })
			pending--
		}
		pause, cancel := context.WithTimeout(ctx, spreadInterval)
		<-pause.Done()
		cancel()
	}
}
