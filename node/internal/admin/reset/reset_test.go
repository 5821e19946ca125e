package reset

import (
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine"
	"github.com/drossel-dev/drossel/test/machine"
)

// withoutOwner returns the Resetter of a node whose unreachable peer n2 owns all keys.
func withoutOwner(t *testing.T) *Resetter {
	t.Helper()
	cl := cluster.New(cluster.Config{
		Name: "n1", Born: time.Now(), Log: slog.New(slog.DiscardHandler), Partitions: 7,
		Others: func() []string { return []string{"n2"} },
	})
	e, err := engine.New(cl, engine.Config{TableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.Parse("test.yaml", []byte("{version: 1, policies: {api: {key: [user], limits: [{rate: 1/d}]}}}"))
	if err == nil {
		err = e.SetPolicies(set, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	view := &cluster.View{Names: []string{"n1", "n2"}, Route: make([]cluster.Route, cl.Partitions)}
	for i := range view.Route {
		view.Route[i].Owner = 1
	}
	cl.SetView(view)
	r := New(cl, e)
	cl.Advance(cluster.Created, cluster.Running)
	return r
}

func TestUnreachableOwner(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		r := withoutOwner(t)
		// The keys need several calls, which share one timeout.
		keys := make([]policy.Request, maxIDsPerCall/2)
		for i := range keys {
			keys[i] = policy.Request{Policy: "api", Key: time.Duration(i).String()}
		}
		start := time.Now()
		results := r.Erase(t.Context(), keys, false)
		if took := time.Since(start); took != ownerTimeout {
			t.Errorf("gave up after %v, want %v", took, ownerTimeout)
		}
		for _, k := range results {
			if k.Err == nil || !strings.Contains(k.Err.Error(), "the counts were not erased") {
				t.Fatalf("got %+v, want an error", k)
			}
		}
		if _, err := r.Do(t.Context(), &policy.ResetRequest{Policy: "api", Key: "ann"}); !errors.Is(err, policy.ErrUnavailable) {
			t.Errorf("a reset got %v", err)
		}
	})
}

// The replies are written as released versions send them.
func TestMergeReplies(t *testing.T) {
	replies := make(map[string]reply)
	err := json.Unmarshal([]byte(`{
		"n1": {"Done": [true, false, false], "Counted": [true, false, false]},
		"n3": {"Done": [true]},
		"n5": {"Done": [false, false, true], "Counted": [false, false, false]}
	}`), &replies)
	if err != nil {
		t.Fatal(err)
	}
	ids := []bucket.ID{{Hi: 1}, {Hi: 2}, {Hi: 3}}
	o := outcome{counted: make(map[bucket.ID]bool), pending: ids}
	if o.merge(replies); !slices.Equal(o.pending, ids[1:2]) || len(o.counted) != 1 || !o.counted[ids[0]] {
		t.Errorf("got %+v", o)
	}
}
