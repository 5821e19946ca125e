package server

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"google.golang.org/grpc/health"

	"github.com/drossel-dev/drossel/node"
)

// catchHangups keeps SIGHUP and SIGPIPE from ending the process, which would skip the handoff. The
// channel receives each SIGHUP until stop is called.
func catchHangups() (hangups <-chan os.Signal, stop func()) {
	signal.Ignore(syscall.SIGPIPE) // raised by writing to the log after its reader has gone
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c, func() { signal.Stop(c) }
}

// A serviceManager reports the daemon's state to systemd. It does nothing without NOTIFY_SOCKET.
type serviceManager struct{ log *slog.Logger }

func (s serviceManager) notify(lines ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(lines, "\n")); err != nil {
		s.log.Warn("systemd could not be notified; check that the unit's RestrictAddressFamilies has AF_UNIX", "error", err)
	}
}

// starting extends the start timeout beyond the time for which a node waits for its former cluster.
// If systemd restarted it earlier, it would never recover from the loss of quorum.
func (s serviceManager) starting(cfg node.Config) {
	if cfg.Heal > 0 {
		wait := cfg.Heal + 2*cfg.JoinTimeout + time.Minute
		s.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", wait.Microseconds()))
	}
}

func (s serviceManager) stopping() { s.notify(daemon.SdNotifyStopping, "STATUS=leaving the cluster") }

// report sends the result of a readiness check.
func (s serviceManager) report(unready error) {
	if unready == nil {
		s.notify(daemon.SdNotifyReady, "STATUS=ready")
	} else { // a line break would start another assignment
		s.notify("STATUS=" + strings.ReplaceAll(unready.Error(), "\n", "; "))
	}
}

// How often readiness is checked while the node is not ready, and while it is.
const unreadyInterval, readyInterval = 100 * time.Millisecond, 5 * time.Second

// onTheSecond shortens a pause of whole seconds, so that it ends when the node's jobs wake the process.
func onTheSecond(pause time.Duration) time.Duration {
	return pause - time.Duration(time.Now().Nanosecond())
}

// publishReadiness keeps gRPC health checks and systemd in step with ready until stop is called. It
// publishes the first result before it returns.
func publishReadiness(ready func() error, servers []*health.Server, systemd serviceManager) (stop func()) {
	previous := ""
	publish := func() (next time.Duration) {
		err := ready()
		if text := fmt.Sprint(err); text != previous {
			previous = text
			for _, h := range servers {
				if err == nil {
					h.Resume()
				} else {
					h.Shutdown()
				}
			}
			systemd.report(err)
		}
		if err != nil {
			return unreadyInterval
		}
		return onTheSecond(readyInterval)
	}
	timer := time.NewTimer(publish())
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		defer timer.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-timer.C:
				timer.Reset(publish())
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
