package bench

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

const (
	// visitLeadIn precedes each slice, so that the pause before it is not measured.
	visitLeadIn = time.Second
	visitSlice  = 1500 * time.Millisecond
)

// A comparison is the same service on Drossel, on Redis, and without a limiter.
type comparison struct {
	work, rival string
	sites       [3]*site // in that order
	warmUp      time.Duration
}

// BenchmarkOneRate compares small services that allow each address 100 requests a minute, on Drossel and on
// Redis. One operation is a round.
func BenchmarkOneRate(b *testing.B) {
	for _, instances := range []int{3, 10} {
		b.Run(fmt.Sprint("go-", instances), func(b *testing.B) {
			work := fmt.Sprintf("`Limit` on %d instances", instances)
			c := comparison{work, "redis_rate", startGoSites(b, instances), 4 * time.Second}
			c.run(b, siteLoad{perSecond: 200}, siteLoad{perSecond: 2000},
				siteLoad{perSecond: 200, abuser: true}, siteLoad{perSecond: 200, pages: true})
		})
	}
	inMemory, onDisks := backend{daemons: nodes}, backend{daemons: nodes, hasDisks: true}
	for _, c := range []struct {
		suffix, how string
		on          backend
		limits      int
	}{
		{"", "with three daemons", inMemory, 1},
		{"-disks", "with three daemons on disks", onDisks, 1},
		{"-two-limits", "with three daemons and two limits", inMemory, 2},
		{"-local", "with local counts", backend{}, 1},
	} {
		b.Run("express"+c.suffix, func(b *testing.B) {
			sites := startApps(b, 1, c.on, c.limits, "node", installedApp(b, "app.js"))
			comparison{"Express " + c.how, "rate-limiter-flexible", sites, 10 * time.Second}.run(b, siteLoad{perSecond: 500})
		})
		b.Run("fastapi"+c.suffix, func(b *testing.B) {
			sites := startApps(b, 1, c.on, c.limits, installedApp(b, "venv/bin/python"), installedApp(b, "app.py"))
			comparison{"FastAPI " + c.how, "limits", sites, 4 * time.Second}.run(b, siteLoad{perSecond: 300})
		})
	}
	b.Run("express-4", func(b *testing.B) {
		sites := startApps(b, 4, inMemory, 1, "node", installedApp(b, "app.js"))
		comparison{"four Express processes with three daemons", "rate-limiter-flexible", sites, 20 * time.Second}.
			run(b, siteLoad{perSecond: 500})
	})
	b.Run("nginx", func(b *testing.B) {
		comparison{"nginx with three daemons", "Lua and Redis", startNginxSites(b, inMemory), 10 * time.Second}.
			run(b, siteLoad{perSecond: 500})
	})
	b.Run("nginx-disks", func(b *testing.B) {
		comparison{"nginx with three daemons on disks", "Lua and Redis", startNginxSites(b, onDisks), 10 * time.Second}.
			run(b, siteLoad{perSecond: 500})
	})
}

func (c comparison) run(b *testing.B, loads ...siteLoad) {
	b.Run("idle", func(b *testing.B) {
		if len(c.sites[0].all().daemons) == 1 {
			b.Skip("local counts have no cluster")
		}
		runIdle(b, 16*time.Second) // until the cluster is quiet
		ours, theirs := c.sites[0].all(), c.sites[1].all()
		recordIdleCPU(b, c.work+", idle: CPU", c.rival, ours, theirs)
		recordMemoryColumn(b, "RssAnon", ours, theirs)
	})
	for _, load := range loads {
		name, _ := load.name()
		b.Run(name, func(b *testing.B) { c.measure(b, load) })
	}
}

// measure measures the sites under a load. Nothing is deducted for idling, which is much of the cost
// of a small service.
func (c comparison) measure(b *testing.B, load siteLoad) {
	var traffic [len(c.sites)]*visitors
	_ = inParallel(len(c.sites), func(i int) error { // a cold process may miss deadlines
		traffic[i] = newVisitors(load)
		_, err := traffic[i].send(c.sites[i].instances, c.warmUp)
		return err
	})
	var all [len(c.sites)]rounds
	var cpu, appCPU [len(c.sites)][]float64
	for b.Loop() {
		for i, s := range c.sites {
			if load.abuser && s != c.sites[2] { // the last site has no limiter
				s.exhaust(b)
			}
			s.serve(b, traffic[i], visitLeadIn)
			total, inApps := s.serve(b, traffic[i], visitSlice)
			all[i] = append(all[i], total)
			cpu[i] = append(cpu[i], total.cpuMicros())
			appCPU[i] = append(appCPU[i], inApps.cpuMicros())
		}
	}
	b.ReportMetric(0, "ns/op") // the length of a round is fixed
	for i, s := range c.sites {
		b.ReportMetric(median(cpu[i]), s.apps.name+"-cpu-µs/request")
		b.ReportMetric(median(all[i].latencies(0.5)), s.apps.name+"-p50-ms")
	}
	_, description := load.name()
	work := fmt.Sprintf("%s, %s: CPU for a request", c.work, description)
	b.ReportMetric(record(b, work, c.rival, " µs", cpu[0], cpu[1]), "cpu-drossel/redis")
	ourLatency, theirLatency := addedLatencies(all[0], all[2]), addedLatencies(all[1], all[2])
	recordColumn(p50Column, ourLatency, theirLatency)
	b.ReportMetric(median(ourLatency), "drossel-added-ms")
	b.ReportMetric(median(theirLatency), "redis-added-ms")
	recordMemoryColumn(b, "RssAnon", c.sites[0].all(), c.sites[1].all())
	if len(c.sites[0].servers.daemons) > 0 {
		b.ReportMetric(record(b, work+", in the app alone", c.rival, " µs", appCPU[0], appCPU[1]), "app-cpu-drossel/redis")
	}
}

// exhaust sends requests of the abuser until one is denied. Its bucket has refilled during the other sites' turns.
func (s *site) exhaust(b *testing.B) {
	for i := range 1000 {
		switch err := s.instances[i%len(s.instances)](requestFrom(abuserAddress)); {
		case errors.Is(err, errOverLimit):
			return
		case err != nil:
			b.Fatalf("%s: %v", s.apps.name, err)
		}
	}
	b.Fatalf("%s does not deny the abuser", s.apps.name)
}

// serve sends requests for d. The results have the CPU time of all processes, and of the apps alone.
func (s *site) serve(b *testing.B, v *visitors, d time.Duration) (total, inApps served) {
	appsBefore, serversBefore := cpuOf(b, &s.apps), cpuOf(b, &s.servers)
	inApps, err := v.send(s.instances, d)
	if err != nil {
		b.Fatalf("%s: %v", s.apps.name, err)
	}
	inApps.cpu = cpuOf(b, &s.apps) - appsBefore
	total = inApps
	total.cpu += cpuOf(b, &s.servers) - serversBefore
	return total, inApps
}
