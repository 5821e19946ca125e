package routing

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/ring/gossip"
)

func TestLateDNSIsLoggedSparingly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cl := cluster.New(cluster.Config{Name: "a", Born: time.Now(), Partitions: 7, Log: slog.New(slog.NewTextHandler(&log, nil))})
		r, err := New(cl, Config{Seeds: []string{"dns:///web.test:7946"}, JoinTimeout: 45 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		s := seeds{r, new(seedLog)}
		want := func(err error, seconds, infos, warnings int) {
			t.Helper()
			log.Reset()
			for range seconds {
				s.logFailure(fmt.Errorf("join: %w", err))
				time.Sleep(time.Second)
			}
			if got := log.String(); strings.Count(got, "=INFO") != infos || strings.Count(got, "=WARN") != warnings {
				t.Errorf("want %d infos and %d warnings, got:\n%s", infos, warnings, got)
			}
		}
		unpublished := &net.DNSError{Name: "web.test", IsNotFound: true}
		want(unpublished, 45, 1, 0)
		want(unpublished, 60, 0, 2)
		want(gossip.ErrClosed, 60, 0, 0)
	})
}
