package doctor

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/ring/gossip"
)

func TestOfMachine(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	valid := func(from, until time.Duration) Machine {
		return Machine{Host: Host{Now: now, Certificates: []Certificate{{From: now.Add(from), Until: now.Add(until)}}}}
	}
	disk := func(d Directory) Machine { return Machine{Host: Host{Directories: []Directory{d}}} }
	redis := func(i strict.Inspection) Machine { return Machine{Host: Host{Redis: []strict.Inspection{i}}} }
	seeds := func(a ...gossip.Answer) Machine { return Machine{Gossip: &gossip.Survey{Seeds: a}} }
	good := gossip.Answer{Name: "a:1", Addr: "192.0.2.1:1", Outcome: gossip.Answered}
	silent := gossip.Answer{Name: "a:1", Addr: "192.0.2.2:1", Outcome: gossip.Unreachable}
	taken := []Port{{Flag: "--http", Error: "taken", InUse: true}}
	for name, c := range map[string]struct {
		Machine
		want string
	}{
		"short certificate": {valid(-16*time.Hour, 8*time.Hour), ""},
		"not renewed":       {valid(-21*time.Hour, 3*time.Hour), "warning certificates: in 3 h"},
		"long certificate":  {valid(-3000*day, 31*day), ""},
		"last month":        {valid(-3000*day, 29*day), "warning certificates: in 29 days, on 2030-01-30"},
		"expired":           {valid(-day, -time.Second), "problem certificates: expired on"},
		"too early":         {valid(time.Hour, day), "problem certificates: not valid before"},
		"small disk":        {disk(Directory{Free: 200 << 20, Size: 1 << 30}), ""},
		"large disk":        {disk(Directory{Free: 9 << 30, Size: 1 << 40}), ""},
		"nearly full":       {disk(Directory{Free: 90 << 20, Size: 1 << 30}), "warning disk: 90 of 1024 MiB"},
		"full":              {disk(Directory{Size: 1 << 30, Error: "no space"}), "problem disk: Free some space"},
		"read-only":         {disk(Directory{Error: "read-only"}), "problem disk: (read-only)"},
		"replica":           {redis(strict.Inspection{Error: "READONLY", Kind: "readonly"}), "problem redis: at the master"},
		"Redis is full":     {redis(strict.Inspection{MemoryShare: 0.95}), "warning redis: maxmemory"},
		"replica is away":   {redis(strict.Inspection{AwaitedReplicas: 1}), "problem redis: wait_replicas"},
		"no INFO":           {redis(strict.Inspection{InfoError: "NOPERM"}), "note redis: INFO"},
		"clock of Redis":    {redis(strict.Inspection{Ahead: -2 * time.Second}), "warning clocks: 2.0 s behind"},
		"one seed is gone":  {seeds(good, gossip.Answer{Outcome: gossip.Unresolved, Detail: "lookup b: no such host"}), "warning seeds: (no such host)"},
		"one address":       {seeds(good, silent), ""},
		"no seed is left":   {seeds(silent), "problem seeds: No seed leads"},
		"loopback":          {Machine{Gossip: seeds(good).Gossip, Ports: []Port{{Addr: "127.0.0.1:1", Announced: true}}}, "problem ports: on loopback"},
		"peer port":         {Machine{Gossip: &gossip.Survey{Members: []gossip.Answer{good}, Peers: []gossip.Answer{silent}}}, "problem ports: peer port"},
		"in use":            {Machine{Ports: taken, Store: store.Peeked{InUse: true}}, "problem ports: in use\nproblem disk: Another process"},
		"it runs":           {Machine{Ports: taken, Store: store.Peeked{InUse: true}, Gossip: &gossip.Survey{Running: true}}, "warning ports: already runs"},
		"port twice":        {Machine{Ports: []Port{{Error: "taken", InUse: true, Conflict: "--peer"}}}, "problem ports: same port as --peer"},
		"low port":          {Machine{Ports: []Port{{Error: "bind: permission denied"}}}, "problem ports: (permission denied)"},
		"needs":             {Machine{Host: Host{Needs: Needs{"s", "d", "m", "n"}}}, "problem redis: of s.\nproblem usage: of m\nwarning disk: of d.\nwarning webhook: of n."},
		"webhook":           {Machine{Host: Host{Needs: Needs{Notify: "n"}, Webhook: true}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c.Gossip = cmp.Or(c.Gossip, new(gossip.Survey))
			wants(t, OfMachine(&c.Machine), c.want)
		})
	}
}

func TestNeeds(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(`version: 1
policies:
  brief: {key: [user], limits: [{rate: 5/s}]}
  slots: {key: [user], limits: [{in_flight: 5}]}
  tiered: {key: [user], limits: [{rate: 5/s}], tiers: {free: {limits: [{quota: 9/day}]}}}
  kept: {key: [user], durable: true, usage: true, limits: [{rate: 5/s}]}
  spend: {key: [user], consistency: strict, limits: [{quota: 9/month}]}`))
	if got := needsOf(set); err != nil || got != (Needs{Strict: "spend", Durable: "kept and tiered", Metered: "kept"}) {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestMissingDirectory: that is right before the start, and wrong later. The probe leaves nothing behind.
func TestMissingDirectory(t *testing.T) {
	parent := t.TempDir()
	for _, before := range []bool{true, false} {
		p := Probe{DataDir: filepath.Join(parent, "a", "b"), BeforeStart: before}
		if d := p.Host(t.Context(), nil).Directories[0]; (d.Error == "") != before || before && d.Size == 0 {
			t.Errorf("before the start: %v: %+v", before, d)
		}
	}
	if left, err := os.ReadDir(parent); len(left) > 0 || err != nil {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
