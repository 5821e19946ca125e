package admin

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/audit"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
	"github.com/drossel-dev/drossel/transport/access"
)

type noDisk struct{ Partitions }

func (noDisk) ScheduleRewrite() {}

// newTestEraser returns the Eraser of a node whose unreachable peer n2 owns all keys.
func newTestEraser(t *testing.T) *Eraser {
	t.Helper()
	cl, log := newNode("n2")
	view := &cluster.View{Names: []string{"n1", "n2"}, Route: make([]cluster.Route, cl.Partitions)}
	for i := range view.Route {
		view.Route[i].Owner = 1
	}
	cl.SetView(view)
	limits := table.NewLimits(100)
	owned, err := table.New(cl.Partitions, 1<<20, limits, table.Lending{})
	if err != nil {
		t.Fatal(err)
	}
	active := &rules.Active{Builder: rules.Builder{Limits: limits, Counters: new(rules.Counters), Logger: cl.Log}}
	if _, err := active.Replace(parse(t, "policies: {api: {key: [user], limits: [{rate: 1/d}]}}"), 1); err != nil {
		t.Fatal(err)
	}
	return New(cl, Config{
		Audit: log, Rules: active, Partitions: noDisk{}, Owned: owned,
		DropFallback: func(int, bucket.ID, bucket.Instant) {}, ForgetDenials: func(string, []string) {},
	}).Eraser
}

func TestEraseCountsOfUnreachableOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newTestEraser(t)
		// The keys need several calls, which share one timeout.
		keys := make([]policy.Request, maxIDsPerCall/2)
		for i := range keys {
			keys[i] = policy.Request{Policy: "api", Key: time.Duration(i).String()}
		}
		f := ForgottenKeys{Keys: make([]ForgottenKey, len(keys))}
		start := time.Now()
		e.counts.erase(t.Context(), keys, &f, false)
		if took := time.Since(start); took != ownerTimeout {
			t.Errorf("gave up after %v, want %v", took, ownerTimeout)
		}
		for _, k := range f.Keys {
			if !strings.Contains(k.Error, "the counts were not erased") {
				t.Fatalf("got %+v, want an error", k)
			}
		}
	})
}

func TestMergeCounts(t *testing.T) {
	replies := make(map[string]countsReply)
	err := json.Unmarshal([]byte(`{
		"n1": {"Done": [true, false, false], "Counted": [true, false, false]},
		"n3": {"Done": [true]},
		"n5": {"Done": [false, false, true], "Counted": [false, false, false]}
	}`), &replies)
	if err != nil {
		t.Fatal(err)
	}
	ids := []bucket.ID{{Hi: 1}, {Hi: 2}, {Hi: 3}}
	keys := make([]ForgottenKey, len(ids))
	pending := mergeCounts(ids, replies, map[bucket.ID]*ForgottenKey{ids[0]: &keys[0], ids[1]: &keys[1], ids[2]: &keys[2]})
	if !slices.Equal(pending, ids[1:2]) || !keys[0].Counted || keys[1].Counted || keys[2].Counted {
		t.Errorf("pending are %v, results are %+v", pending, keys)
	}
}

func TestOlderMember(t *testing.T) {
	errs := map[string]error{"n4": transport.ErrNotConnected}
	if got := olderMember(errs); got != "" {
		t.Errorf("got %q for an unreachable member", got)
	}
	errs["n2"] = cluster.ErrUnknownCall
	if got := olderMember(errs); got != "n2" {
		t.Errorf("got %q, want n2", got)
	}
}

// The requests are written as released versions send them.
func TestServeForgetKey(t *testing.T) {
	e := newTestEraser(t)
	e.log.Add(access.Who{},
		audit.Record{Action: audit.LimitsSet, Name: "api", Key: []string{"ann"}},
		audit.Record{Action: audit.LimitsSet, Name: "api", Key: []string{"bob"}},
		audit.Record{Action: audit.LimitsSet, Name: "deleted", Key: []string{"x", "ann"}},
		audit.Record{Action: audit.LimitsSet, Name: "apps", Key: []string{"bob", redacted}})
	for _, c := range []struct{ request, want string }{
		{`{"Attribute":"user","Value":"ann","DryRun":true}`, "2"},
		{`{"Policy":"api","Parts":["ann"]}`, "1"},
		{`{"Attribute":"user","Value":"ann"}`, "1"},
		{`{"Attribute":"user","Value":"ann"}`, "0"},
		{`{"Policy":"apps","Parts":["bob","sesame"]}`, "1"},
	} {
		got, err := e.cl.Answer(transport.Hello{ID: "n2"}, transport.ForgetKey, []byte(c.request))
		if err != nil || string(got) != c.want {
			t.Errorf("%s: got %s, %v, want %s", c.request, got, err, c.want)
		}
	}
}

func (noDisk) NoteReset(int, bucket.ID) {}
