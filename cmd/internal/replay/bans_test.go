package replay_test

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
)

// Bans run on the log's clock, also for a key that is busy enough for nodes to cache them.
func TestClusterBans(t *testing.T) {
	set, err := policy.Parse("test.yaml",
		[]byte("{version: 1, policies: {login: {key: [ip], block_for: 2s, limits: [{rate: 5/s, algorithm: first_hit_window}]}}}"))
	if err != nil {
		t.Fatal(err)
	}
	for _, nodes := range []int{1, 3} {
		cluster, err := replay.NewCluster(t.Context(), nodes, set)
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		start := time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)
		for i := range 1300 { // 5 are admitted, and the 500 of the next 2 s are denied
			d, err := cluster.Check(t.Context(), start.Add(time.Duration(i)*4*time.Millisecond),
				policy.Request{Policy: "login", Attributes: map[string]string{"ip": "192.0.2.1"}})
			if err != nil || d.Allowed != (i%505 < 5) {
				t.Fatalf("%d nodes, request %d: %+v, %v", nodes, i, d, err)
			}
		}
	}
}
