package limit_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/limit"
)

func quotaIn(r *http.Request) (string, error) { return r.URL.Path[1:], nil }

func TestQuotaKeepsItsUsage(t *testing.T) {
	dir := t.TempDir()
	route := func(l *limit.Limiter) http.Handler {
		return l.Limit("100/s", limit.Named("exports"), limit.ByHeader("X-User"), limit.QuotaFunc(quotaIn))(emptyPage)
	}
	first := open(t, limit.Config{DataDir: dir})
	wantStatuses(t, route(first), "/2/year", "ann", 200, 200, 429)
	wantStatuses(t, route(first), "/3/year", "ann", 200, 429)
	wantStatuses(t, route(first), "/", "ann", 200)
	wantStatuses(t, route(first), "/3/fortnight", "ann", 500)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second := open(t, limit.Config{DataDir: dir})
	wantStatuses(t, route(second), "/4/year", "ann", 200, 429)
	wantAllowed(t, must(second.NamedRate("exports", "", limit.Quota("5/year"))), "ann", true, false)
}

func TestQuotaWithoutDataDirSaysWhatToAdd(t *testing.T) {
	daemon := daemonWith(t, "", func(context.Context, string) {})
	for name, cfg := range map[string]limit.Config{"embedded": {}, "remote": {Remote: daemon}} {
		var log bytes.Buffer
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		h := limiterWith(t, cfg, "").Limit("5/s", limit.Named("exports"), limit.Quota("9/year"))(emptyPage)
		if wantStatuses(t, h, "/", "", 500); !strings.Contains(log.String(), "set DataDir") {
			t.Errorf("%s: the log lacks the advice:\n%s", name, &log)
		}
	}
}

func TestQuotaThroughADaemon(t *testing.T) {
	l := open(t, limit.Config{Remote: serveNode(t, open(t, limit.Config{DataDir: t.TempDir()}).Node())})
	for _, rate := range []string{"", "100/s", "100/s; 1000/d"} {
		wantAllowed(t, must(l.NamedRate("exports", rate, limit.Quota("2/year"))), "key"+rate, true, true, false)
	}
}

func TestQuotaNeedsAName(t *testing.T) {
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, limit.ErrConfig) {
			t.Errorf("got %v, want a panic with ErrConfig", err)
		}
	}()
	open(t, limit.Config{}).Limit("5/s", limit.Quota("9/year"))
}

func TestPolicyReplacesLimitInCode(t *testing.T) {
	l := open(t, limit.Config{DataDir: t.TempDir(), File: policyFile(t, `{version: 1, api_keys: {required: true}, policies: {
		exports: {key: [user], limits: [{rate: 2/h}]},
		paid: {key: [user], limits: [{credits: 5}]}}}`)})
	exports := l.Limit("100/s; 1000/d", limit.Named("exports"), limit.ByHeader("X-User"))(emptyPage)
	wantStatuses(t, exports, "/", "ann", 200, 200, 429)
	wantStatuses(t, l.Limit("100/s", limit.Named("paid"), limit.ByHeader("X-User"))(emptyPage), "/", "ann", 500)

	rate := must(policy.ParseRate("100/s"))
	requests := []policy.Request{{Policy: "exports", Key: "ann", Limit: &rate}, {Policy: "exports", Key: "bob", Limit: &rate}}
	results := l.Node().CheckBatch(t.Context(), requests)
	if results[0].Decision.Allowed || results[1].Decision.Remaining != 1 || requests[0].Limit == nil {
		t.Errorf("a batch got %+v, and left the requests %+v", results, requests)
	}
	results = l.Node().CheckTogether(t.Context(), requests)
	if results[0].Decision.Allowed || results[0].Decision.Limit != 2 || requests[0].Limit == nil {
		t.Errorf("a group got %+v, and left the requests %+v", results, requests)
	}
}

func TestRateOfConfigReplacesNoOtherLimit(t *testing.T) {
	l := open(t, limit.Config{Rate: "1/h"})
	own := must(policy.ParseRate("7/h"))
	if d := must(l.Check(t.Context(), limit.Request{Key: "ann", Limit: &own})); d.Limit != 7 {
		t.Errorf("got %+v, want the limit of the request", d)
	}
}

func TestRateOfConfigOutlastsAppliedPolicies(t *testing.T) {
	dir := t.TempDir()
	l := open(t, limit.Config{Rate: "3/d", DataDir: dir})
	wantStatuses(t, l.Handler(emptyPage), "/", "", 200)
	must(l.Node().Apply(t.Context(), "p.yaml", "{version: 1, policies: {exports: {key: [user], limits: [{rate: 2/h}]}}}"))
	wantStatuses(t, l.Handler(emptyPage), "/", "", 200)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open(t, limit.Config{Rate: "3/d", DataDir: dir})
	wantStatuses(t, l.Handler(emptyPage), "/", "", 200, 429)
	must(l.Node().Apply(t.Context(), "p.yaml", "{version: 1, policies: {default: {key: [user], limits: [{rate: 4/d}]}}}"))
	wantStatuses(t, l.Handler(emptyPage), "/", "", 200, 429)
}
