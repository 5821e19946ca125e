package monitorcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/node"
)

func TestStatusReportsCapacity(t *testing.T) {
	for capacity, want := range map[string]string{
		`{"disk_size_bytes": 1000000000}`:                              "unhealthy: the disk is full at n1;",
		`{"writes_fail": true}`:                                        "unhealthy: writes to the disk fail at n1;",
		`{"disk_hangs": true, "writes_fail": true}`:                    "unhealthy: the disk does not answer at n1;",
		`{"short_of_cpu": true}`:                                       "The process is short of CPU at n1.",
		`{"table_full": true}`:                                         "unhealthy: the table is full at n1;",
		`{"replicas_behind": 3}`:                                       "unhealthy: replicas are incomplete at n1;",
		`{"disk_size_bytes": 1000000000, "disk_free_bytes": 90000000}`: "The disk is nearly full at n1.",
		`{"table_bound": 10, "failover_bytes": 11}`:                    "could not absorb the loss of a node",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.URL.Path == "/v1/members" {
				fmt.Fprint(w, `[{"id": "n1", "state": "active", "self": true, "listed": true, "acknowledges": true,
					"status": {"state": "active", "members": 1}}]`)
			} else {
				fmt.Fprintf(w, `{"nodes": [{"name": "n1", "capacity": %s}]}`, capacity)
			}
		}))
		var out strings.Builder
		cmd := Status()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs([]string{"--addr", server.Listener.Addr().String()})
		err := cmd.ExecuteContext(t.Context())
		server.Close()
		if !strings.Contains(out.String(), want) || (err != nil) != strings.HasPrefix(want, "unhealthy") {
			t.Errorf("%s: got %v, want %q in:\n%s", capacity, err, want, &out)
		}
	}
}

func TestLimitsOffAreShown(t *testing.T) {
	run := drossel.LiveNode(t, commandtest.PoliciesWithRate("1/h"))
	run("limits off apj", cli.ExitNo, "did you mean", "limit in code")
	if r := drossel.Run(t, "", "limits", "off", ""); r.Code != cli.ExitNo || !strings.Contains(r.Stderr, "name is empty") {
		t.Errorf("an unset variable as the name: %+v", r)
	}
	run("limits off api --for 2h --reason incident", cli.ExitYes, "The limits of api are off until")
	for range 3 {
		run("check api ann", cli.ExitYes)
	}
	run("status", cli.ExitYes, "Limits off:", "The limits of api are off")
	run("status --json", cli.ExitYes, `"limits_off":[{"name":"api"`, `"would_deny":2`)
	run("top --once", cli.ExitYes, "The limits of api are off", "would have denied 2 requests")
	run("limits on", cli.ExitYes, "All limits are on.")
	run("check api ann", cli.ExitNo)
}

func TestStatus(t *testing.T) {
	run := drossel.LiveNode(t, commandtest.PoliciesWithRate("60/min"))
	run("status", cli.ExitYes, " healthy\n", "1 active", "Open breakers:  none")
	run("breaker open api", cli.ExitYes)
	run("status --json", cli.ExitYes, `"healthy":true`, `"members":{"active":1}`, `"open_breakers":["api"]`)
	run("policy list", cli.ExitYes, "NAME", "api   user  api")

	// A member does not answer.
	stub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/members":
			json.NewEncoder(w).Encode([]node.MemberStatus{{ID: "n2", State: "lost", Listed: true}})
		case "/v1/upgrade": // as with --apis that omit it
			http.Error(w, `{"error":{"message":"no such path","reason":"unknown_path"}}`, http.StatusNotFound)
		default:
			io.WriteString(w, "{}")
		}
	}))
	run("status --addr "+stub.URL, cli.ExitNo, "unhealthy: n2 ", "1 lost")
	stub.Close()
	run("status --addr "+stub.URL, cli.ExitUnknown)
}
