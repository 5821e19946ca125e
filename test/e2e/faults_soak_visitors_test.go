package e2e

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

const soakVisits = "  visits: {key: [user], limits: [{rate: 60/min}]}\n"

// soakVisitors checks keys that no node has seen, which standing allowances decide. Some use up their limit.
type soakVisitors struct {
	once, atFirstSight int
	bursts             []*crop
}

func (v *soakVisitors) load(x *soak) {
	ask := func(turn int, key string) (a answer, ok bool) {
		x.mu.Lock()
		d := x.asked[turn%len(x.asked)]
		x.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		code, err := x.web.post(ctx, "http://"+d.http+"/v1/check", object{"policy": "visits", "key": key}, &a)
		return a, err == nil && code == http.StatusOK
	}
	x.calls.Go(func() {
		ticks := time.NewTicker(25 * time.Millisecond)
		defer ticks.Stop()
		for ; !x.stop.Load(); <-ticks.C {
			v.once++
			if a, ok := ask(v.once, fmt.Sprint("once", v.once)); ok && a.DecidedBy == "lease" {
				v.atFirstSight++
			}
		}
	})
	x.calls.Go(func() {
		ticks := time.NewTicker(20 * time.Millisecond)
		defer ticks.Stop()
		for !x.stop.Load() {
			c := &crop{name: fmt.Sprint("burst", len(v.bursts)), kind: 'b', limit: 60, period: time.Minute}
			for turn := 0; turn < 80 && !x.stop.Load(); turn++ {
				begun := x.elapsed()
				if a, ok := ask(turn, c.name); ok && a.Allowed {
					c.admitted = append(c.admitted, admission{begun, x.elapsed()})
				}
				<-ticks.C
			}
			v.bursts = append(v.bursts, c)
		}
	})
}

// account allows a burst only the excess of the faults that it has met.
func (v *soakVisitors) account(x *soak) {
	const lingers = 3 * time.Second // until debts are charged
	exact := 0
	for _, c := range v.bursts {
		if len(c.admitted) == 0 {
			continue
		}
		var met []*fault
		for _, f := range x.faults {
			if f.begun <= c.admitted[len(c.admitted)-1].ended && f.whole+lingers >= c.admitted[0].begun {
				met = append(met, f)
			}
		}
		most, allowed := c.extra(c.admitted), c.allowance(met)
		if most > allowed {
			x.t.Errorf("%s: %.1f too many, allowed are %.0f", c.name, most, allowed)
		}
		if most <= 1 {
			exact++
		}
	}
	x.t.Logf("standing allowances admitted %d of %d new keys; %d of %d bursts stayed within one bucket",
		v.atFirstSight, v.once, exact, len(v.bursts))
	keptPace := float64(v.once) > 20*x.elapsed().Seconds() // a starved machine may send too little
	if keptPace && v.atFirstSight == 0 {
		x.t.Error("the load uses no standing allowances")
	}
}
