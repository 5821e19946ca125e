package clustercmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

func TestCommandsReportLostSecretFile(t *testing.T) {
	run := drossel.LiveNode(t, commandtest.PoliciesWithRate("1/h"))
	if s := run("state backup good.backup", cli.ExitYes); s.Stderr != "" {
		t.Errorf("a healthy cluster warns: %s", s.Stderr)
	}
	backup, err := os.ReadFile("good.backup")
	if err != nil {
		t.Fatal(err)
	}
	stub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const capacity = `"capacity": {"secret_file_lost": true}`
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/v1/backup":
			w.Write(backup)
		case "/v1/members":
			fmt.Fprintf(w, `[{"id": "n1", "listed": true, "status": {}}, {"id": "n2", "listed": true, "status": {%s}}]`, capacity)
		default:
			fmt.Fprintf(w, `{"nodes": [{"name": "n1"}, {"name": "n2", %s}]}`, capacity)
		}
	}))
	defer stub.Close()
	const fact = "the secret file no longer has the cluster's secret at n2"
	run("status --addr "+stub.URL, cli.ExitNo, fact, "Restart no node", "--secret-file")
	s := run("state backup - --addr "+stub.URL, cli.ExitYes, "Restore the former --secret-file")
	if !strings.Contains(s.Stderr, fact) || !strings.HasPrefix(s.Stdout, string(backup)) {
		t.Errorf("want the backup on stdout, and the warning on stderr: %s", s.Stderr)
	}
}
