package monitorcmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

func TestReadSince(t *testing.T) {
	now := time.Date(2026, 3, 31, 12, 0, 0, 0, time.Local)
	for text, want := range map[string]time.Time{
		"12h": now.Add(-12 * time.Hour), " 30d ": time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local), "90m": now.Add(-90 * time.Minute),
		"2026-01-31": time.Date(2026, 1, 31, 0, 0, 0, 0, time.Local), "2026-01-31T08:00:00Z": time.Date(2026, 1, 31, 8, 0, 0, 0, time.UTC),
	} {
		if got, err := parseSince(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "-1h", "-3d", "yesterday", "31.01.2026", "99999999d"} {
		if got, err := parseSince(text, now); err == nil {
			t.Errorf("%q: %v", text, got)
		}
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
	s := drossel.Run(t, "", "audit", "--addr", stub.URL)
	if s.Code != cli.ExitUnknown || !strings.Contains(s.Stderr, "n2: timeout") ||
		!strings.Contains(s.Stderr, "n1: 5 records") {
		t.Errorf("%+v", s)
	}
}
