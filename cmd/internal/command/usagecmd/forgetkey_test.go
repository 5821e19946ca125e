package usagecmd

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/transport/web"
)

// TestCommandOfALaterVersion: a node that lacks what a command asks for is said to be too old.
func TestCommandOfALaterVersion(t *testing.T) {
	server := httptest.NewServer(web.Handler(nil, web.Config{}))
	defer server.Close()
	for _, command := range []string{"audit", "forget-key api ann"} {
		if s := drossel.Run(t, "", append(strings.Fields(command), "--addr", server.URL)...); s.Code != cli.ExitUnknown || !strings.Contains(s.Stderr, "runs an older version") {
			t.Errorf("%s: %+v", command, s)
		}
	}
}
