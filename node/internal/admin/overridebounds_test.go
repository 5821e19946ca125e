package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine"
	"github.com/drossel-dev/drossel/node/internal/settings/audit"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// A remoteOwner stores all overrides. It calls before ahead of each call, which fails if ctx has ended.
type remoteOwner struct {
	cluster.Peers
	mux    cluster.Mux
	store  *keystore.Settings
	before func(ctx context.Context, m protocol.Method)
}

func (r *remoteOwner) Call(ctx context.Context, _ string, m protocol.Method, body []byte) ([]byte, error) {
	r.before(ctx, m)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return r.mux.Answer(protocol.Hello{}, m, body)
}

// routeTo routes all partitions to a peer, or to the node itself if it is empty.
type routeTo string

func (r routeTo) Owner(int) (string, bool)         { return string(r), r == "" }
func (r routeTo) Decides(int, bucket.Instant) bool { return r == "" }
func (routeTo) HasCopies() bool                    { return false }
func (routeTo) Changed() <-chan struct{}           { return nil }

func newRemoteOverrides(t *testing.T) (*Overrides, *remoteOwner) {
	log := slog.New(slog.DiscardHandler)
	cl := cluster.New(cluster.Config{Name: "a", Born: time.Now(), Log: log, Partitions: 1})
	t.Cleanup(func() { cl.Stop() })
	set, err := policy.Parse("test.yaml", []byte("version: 1\npolicies: {api: {key: [user], limits: [{rate: 10/d}]}}"))
	if err != nil {
		t.Fatal(err)
	}
	e, err := engine.New(cl, engine.Config{TableBytes: 1 << 20})
	if err == nil {
		err = e.SetPolicies(set, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	owner := &remoteOwner{before: func(context.Context, protocol.Method) {}}
	newStore := func(routes routeTo, mux *cluster.Mux) *keystore.Settings {
		tb, _ := table.New(1, 1<<20, e.Limits, table.Lending{})
		return keystore.New(keystore.Config{
			Logger: log, Clock: cl, Partitions: 1, Partition: cl.PartitionOf, Owned: tb, Copies: tb, Routes: routes,
			Peers: owner, Mux: mux, Custody: knownSettings{},
		})
	}
	owner.store = newStore("", &owner.mux)
	return &Overrides{
		cl: cl, log: audit.New(audit.Config{Logger: log, Keep: time.Hour}), rules: e.Rules, inCode: e.InCode.Windows,
		store: newStore("b", new(cluster.Mux)), findKey: func(context.Context) policy.FindKey { return nil },
	}, owner
}

// setOverride sets the override of one key, and returns the key's entry afterwards.
func (r *remoteOwner) setOverride(t *testing.T, o *Overrides, text string) (protocol.Entry, policy.KeyResult) {
	k := policy.KeyLimits{Policy: "api", Key: "ann", Text: text}
	result := o.Set(t.Context(), []policy.KeyLimits{k})[0]
	id, err := o.bucketID(o.rules.Load(), &k)
	if err != nil {
		t.Fatal(err)
	}
	return r.store.GetAll(t.Context(), []bucket.ID{id})[id], result
}

func TestEndlessConflictIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, owner := newRemoteOverrides(t)
		rival, _ := owner.setOverride(t, o, `{"limits": [{"rate": "20/d"}]}`)
		owner.before = func(ctx context.Context, m protocol.Method) {
			if m == protocol.SwapEntries {
				time.Sleep(conflictTimeout / 8)
				owner.store.Set(ctx, []protocol.Entry{{ID: rival.ID}, {ID: rival.ID, Text: rival.Text}})
			}
		}
		began := time.Now()
		stored, r := owner.setOverride(t, o, `{"limits": [{"rate": "30/d"}]}`)
		took := time.Since(began).Truncate(time.Second)
		if !errors.Is(r.Err, keystore.ErrConflict) || took != conflictTimeout || stored.Text != rival.Text {
			t.Errorf("got %v after %v, and %q is stored; want a conflict and %q", r.Err, took, stored.Text, rival.Text)
		}
	})
}

// The entry may have top-ups, which a blind removal would erase.
func TestRemovalOfUnreadOverrideIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, owner := newRemoteOverrides(t)
		if stored, r := owner.setOverride(t, o, `{"limits": [{"rate": "20/d"}]}`); stored.Text == "" {
			t.Fatal(r.Err)
		}
		owner.before = func(ctx context.Context, m protocol.Method) {
			if m == protocol.GetEntries {
				<-ctx.Done()
			}
		}
		stored, r := owner.setOverride(t, o, "")
		if !errors.Is(r.Err, policy.ErrUnavailable) || stored.Text == "" {
			t.Errorf("got %+v, and %q is stored; want an error and no change", r, stored.Text)
		}
	})
}

func TestOverrideBeyondMaxResolutionsIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, owner := newRemoteOverrides(t)
		for i := range maxResolutions {
			o.resolved.put(o.rules.Load(), resolveInput{requested: fmt.Sprint(i)}, resolution{})
		}
		stored, r := owner.setOverride(t, o, `{"limits": [{"rate": "20/d"}]}`)
		if r.Err != nil || !strings.Contains(stored.Text, "20/") || len(o.resolved.entries) > maxResolutions {
			t.Errorf("got %v, with %q stored and %d resolutions", r.Err, stored.Text, len(o.resolved.entries))
		}
	})
}

// knownSettings is the keystore.Custody of a healthy node without replicas.
type knownSettings struct{}

func (knownSettings) Access(int) keystore.Access      { return keystore.ReadWrite }
func (knownSettings) InMinority() bool                { return false }
func (knownSettings) SaveRoster()                     {}
func (knownSettings) IsOutdated(context.Context) bool { return false }
func (knownSettings) Reconciled()                     {}

func (knownSettings) MarkCopied([]protocol.Entry, []protocol.EntryResult) []string { return nil }
