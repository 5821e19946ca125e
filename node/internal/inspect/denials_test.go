package inspect

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/overview"
)

// newCluster returns node "a" of a static cluster. It has no connection to the others.
func newCluster(others ...string) *cluster.Cluster {
	return cluster.New(cluster.Config{
		Name: "a", Subject: "node a", Born: time.Now(), Log: slog.New(slog.DiscardHandler), Partitions: 31,
		Others: func() []string { return slices.Clone(others) },
	})
}

// TestUnknownDenial: operators learn which nodes did not reply, and tenants do not.
func TestUnknownDenial(t *testing.T) {
	cl := newCluster("c", "b")
	ds := NewDenials(cl, DenialsConfig{Denials: func() *denials.Log { return nil }})
	var id policy.DenialID
	if _, err := ds.Why(t.Context(), id, ""); !errors.Is(err, policy.ErrUnavailable) {
		t.Errorf("before the start: %v", err)
	}
	cl.Advance(cluster.Created, cluster.Running)
	for tenant, suffix := range map[string]string{"": "have not answered: b, c", "acme": "a node is restarted"} {
		_, err := ds.Why(t.Context(), id, tenant)
		if !errors.Is(err, ErrUnknownDenial) || !strings.HasSuffix(err.Error(), suffix) {
			t.Errorf("tenant %q: got %v, want ErrUnknownDenial ending in %q", tenant, err, suffix)
		}
	}
}

func TestMergeContexts(t *testing.T) {
	d := &denials.Denial{Time: time.Date(2026, 1, 1, 12, 8, 7, 0, time.UTC)}
	if _, usedUp := mergeContexts(d, nil); usedUp != nil {
		t.Errorf("without consumption: %+v", usedUp)
	}
	tooLong := append([]int64{1, 2}, make([]int64, courseSteps)...)
	course, usedUp := mergeContexts(d, map[string]*denialContext{
		"a": {denials.Tally{Taken: 1, Routes: denials.Shares{{Name: "/x", Taken: 1}}}, tooLong},
		"b": {denials.Tally{Taken: 2, Routes: denials.Shares{{Name: "/y", Taken: 2}}}, []int64{4}},
	})
	if course.From.Format(time.TimeOnly) != "12:00:00" || len(course.Denials) != courseSteps ||
		!slices.Equal(course.Denials[:3], []int64{5, 2, 0}) {
		t.Errorf("course: %+v", course)
	}
	want := []overview.Taker{{Name: "/y", Taken: "2", Percent: 67}, {Name: "/x", Taken: "1", Percent: 33}}
	if usedUp.Taken != "3" || !slices.Equal(usedUp.Routes, want) {
		t.Errorf("got %+v, want 3 with routes %+v", usedUp, want)
	}
}
