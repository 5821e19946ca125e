package checkcmd

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/web"
)

// addWait adds the flag --wait[=DURATION].
func addWait(cmd *cobra.Command, wait *time.Duration) {
	flags := cmd.Flags()
	flags.DurationVar(wait, "wait", 0, "wait in the queue as long as the policy allows, or at most `DURATION`")
	flags.Lookup("wait").NoOptDefVal = policy.AnyWait.String()
	settings.CommandLineOnly(flags, "wait")
}

// askWaiting asks for a decision that may wait in a queue. check is req, or a part of it.
func askWaiting(ctx context.Context, c remote.Client, wait time.Duration, path string, check *web.Check, req, out any) error {
	if wait < 0 {
		return fmt.Errorf("--wait is %v, want a time such as --wait=2s, or --wait alone", wait)
	}
	if wait > 0 {
		check.MaxWait = new(wait.String())
	}
	return c.AskWithin(ctx, min(wait, policy.AnyWait)+remote.Timeout, http.MethodPost, path, req, out)
}

// awaitPacer sleeps for the delay that a pacer has imposed on the request.
func (d *decision) awaitPacer(ctx context.Context) error {
	if d.Wait == nil {
		return nil
	}
	select {
	case <-time.After(time.Duration(*d.Wait)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// reason describes why a queue refused the request.
func (d *decision) reason() string {
	for r := policy.WaitTooLong; headers.Reason(r) != ""; r++ {
		if r.String() == d.Refusal {
			return headers.Reason(r)
		}
	}
	return d.Refusal // from a newer node
}
