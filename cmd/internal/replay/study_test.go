package replay

import (
	"errors"
	"fmt"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

func succeeded[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func setOf(fields string) *policy.Set {
	return succeeded(policy.Parse("limits.yaml", []byte("{version: 1, policies: {api: {key: [ip], "+fields+"}}}")))
}

// volley is n requests in one second.
func volley(n int, ip, clock, path string) string {
	return strings.Repeat(fmt.Sprintf("%s - - [24/Dec/2026:%s:00 +0000] \"GET %s HTTP/1.1\" 200 1\n", ip, clock, path), n)
}

// examined studies a file that has one text when it is first read, and another afterwards.
func examined(t *testing.T, first, second string) (*Study, error) {
	name := filepath.Join(t.TempDir(), "access.log")
	succeeded(0, os.WriteFile(name, []byte(first), 0o600))
	set, opt := setOf("limits: [{name: minute, rate: 10/min}, {name: day, quota: 25/day}]"), Options{Key: []string{"ip"}}
	log, cluster := succeeded(weblog.Open([]string{name}, nil, weblog.Options{})), succeeded(NewCluster(t.Context(), 1, set))
	defer log.Close()
	defer cluster.Close()
	report := succeeded(Run(t.Context(), log, cluster, opt))
	succeeded(0, errors.Join(os.WriteFile(name, []byte(second), 0o600), log.Rewind()))
	return Examine(t.Context(), log, report, []Variant{{Set: set}, {Set: succeeded(Scaled(set, big.NewRat(1, 2)))}}, opt)
}

func TestExamine(t *testing.T) {
	text := volley(12, "ann", "08:00", "/a") + volley(8, "bob", "08:30", "/a") + volley(30, "ann", "09:00", "/b;id=1?q=2") + volley(6, "ann", "10:00", "/a")
	later := volley(99, "eve", "11:00", "/")
	s := succeeded(examined(t, text, text+later))
	for i, want := range []map[string]int64{{"ann": 23}, {"ann": 35, "bob": 3}} {
		if got := s.Outcomes[i].ByKey; !maps.Equal(got, want) {
			t.Errorf("variant %d denies %v, want %v", i, got, want)
		}
	}
	ann := s.Keys[0]
	if want := (map[LimitID]int64{{"api", "minute"}: 22, {"api", "day"}: 1}); !maps.Equal(ann.ByLimit, want) {
		t.Errorf("by limit: %v, want %v", ann.ByLimit, want)
	}
	if want := map[string]int64{"GET /a": 18, "GET /b": 30}; !maps.Equal(ann.Routes.Counts, want) {
		t.Errorf("by route: %v, want %v", ann.Routes.Counts, want)
	}
	if w := ann.Worst; w.First.Hour() != 9 || w.Denied != 20 || w.Limit.Per != time.Minute {
		t.Errorf("the worst stretch is %+v, want 20 denials at 09:00 by 10/min", w)
	}
	if want := [11]int64{8: 1, 10: 1}; s.Shares != want {
		t.Errorf("used shares: %v, want %v", s.Shares, want)
	}
	for _, rotated := range []string{"", later} {
		if _, err := examined(t, text, rotated); !errors.Is(err, errChanged) {
			t.Errorf("a log that was rotated meanwhile: %v", err)
		}
	}
}

func TestScaled(t *testing.T) {
	for limit, want := range map[string]string{
		"rate: 1/min, burst: 3":                "1/2min, burst 2",
		"rate: 10/s":                           "5/s, burst 5",
		"quota: 5/day":                         "quota 3/day",
		"rate: 9/h, algorithm: sliding_window": "sliding_window 5/h",
	} {
		set := setOf(fmt.Sprintf("limits: [{%s}], overrides: {ann: {limits: [{%[1]s}]}}", limit))
		half := succeeded(succeeded(Scaled(set, big.NewRat(1, 2))).Policy("api"))
		for _, key := range []string{"ann", "bob"} {
			if got := half.For(&policy.Request{Key: key}).LimitText(0); got != want {
				t.Errorf("half of %s is %s for %s, want %s", limit, got, key, want)
			}
		}
	}
}

func TestFolderOf(t *testing.T) {
	for route, want := range map[string]string{"/": "/", "/login": "/login", "/users/7": "/users/*", "/v1/users/7/orders": "/v1/users/*"} {
		if got := folderOf(route); got != want {
			t.Errorf("%s is in %s, want %s", route, got, want)
		}
	}
}

func TestFrequentFindsLateText(t *testing.T) {
	var f Frequent
	for i := range 9000 {
		if f.add(fmt.Sprint(i)); i >= 8000 {
			f.add("late")
		}
	}
	if n := f.Counts["late"]; n < 990 || n > 1000 || len(f.Counts) > maxFrequent || !f.Inexact {
		t.Errorf("counted %d of 1000, among %d texts; inexact: %v", n, len(f.Counts), f.Inexact)
	}
}
