package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

func TestImportRetries(t *testing.T) {
	down := cli.Unknown(temporaryError{errors.New("connection refused")})
	const almost = importRetryFor - time.Second
	for name, c := range map[string]struct {
		message  string // the error of line 2 during the outage
		err      error  // or that of the request
		answered bool
		outage   time.Duration
		applied  int
		took     time.Duration
	}{
		"owner returns":    {message: "unreachable", outage: almost, applied: 3, took: almost},
		"owner stays away": {message: "unreachable", outage: time.Hour, applied: 2, took: importRetryFor},
		"full table":       {message: "raise --table-bytes", outage: time.Hour, applied: 2},
		"node restarts":    {err: down, answered: true, outage: almost, applied: 3, took: almost},
		"wrong address":    {err: down, outage: time.Hour},
		"revoked token":    {err: errors.New("unauthorized"), answered: true, outage: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			im := &importer{stderr: io.Discard}
			im.answered.Store(c.answered)
			im.send = func(_ context.Context, batch []importLine, _ bool) ([]importResult, error) {
				results := make([]importResult, len(batch))
				if time.Since(began) >= c.outage {
					return results, nil
				}
				for i := range batch {
					if batch[i].line == 2 {
						json.Unmarshal(fmt.Appendf(nil, `{"error": {"code": "unavailable", "message": %q}}`, c.message), &results[i])
					}
				}
				return results, c.err
			}
			err := im.sendBatch(t.Context(), []importLine{{line: 1}, {line: 2}, {line: 3}})
			if im.applied != c.applied || (err == nil) != (c.applied == 3) || time.Since(began) != c.took {
				t.Errorf("%s: %d lines applied after %v: %v", name, im.applied, time.Since(began), err)
			}
		})
	}
}

func TestAPIKeyGetListsOnlyAtOlderNodes(t *testing.T) {
	hash := policy.HashKey("k").String()
	for _, older := range []bool{false, true} {
		stub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/v1/api-keys":
				io.WriteString(w, "{}")
			case r.URL.Query().Has("hash") == older:
				http.Error(w, `{"error": {"message": "unknown parameter \"hash\""}}`, http.StatusBadRequest)
			default:
				fmt.Fprintf(w, `{"keys": [{"hash": %q, "user": "ann"}]}`, hash)
			}
		}))
		if s := drossel(t, "", "api-key", "get", hash, "--addr", stub.URL); s.code != 0 || !strings.Contains(s.out, "ann") {
			t.Errorf("older node %v: %+v", older, s)
		}
		stub.Close()
	}
}

func TestAuditReportsWhatAnEarlierPageLacks(t *testing.T) {
	stub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Query().Get("after"), "2999") {
			io.WriteString(w, "{}")
			return
		}
		io.WriteString(w, `{"more": true, "missing": {"n2": "timeout"},
			"records": [{"time": "2999-01-01T00:00:00Z", "node": "n1", "action": "audit.gap", "detail": "5 records"}]}`)
	}))
	defer stub.Close()
	s := drossel(t, "", "audit", "--addr", stub.URL)
	if s.code != cli.ExitUnknown || !strings.Contains(s.errors, "n2: timeout") || !strings.Contains(s.errors, "n1: 5 records") {
		t.Errorf("%+v", s)
	}
}
