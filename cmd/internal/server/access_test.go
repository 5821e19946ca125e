package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// startNode starts a standalone node with the given flags, and serves it on loopback until the test
// ends.
func startNode(t *testing.T, args ...string) (*Options, *node.Node, *listeners) {
	t.Helper()
	o, cmd := new(Options), new(cobra.Command)
	o.AddFlags(cmd)
	args = append([]string{"--gossip=", "--grpc=127.0.0.1:0", "--http=127.0.0.1:0", "--log-level=error"}, args...)
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	if err := o.prepare(); err != nil {
		t.Fatal(err)
	}
	if o.dataDir != "" {
		disk, err := store.Open(o.dataDir, o.node.Logger)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { disk.Close() })
		o.node.Store, o.node.Groups = disk, disk
	}
	n, err := node.New(o.node)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	ls, err := o.listen(n, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(ls.close)
	ls.serve()
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return o, n, ls
}

// TestEveryRouteHasARole checks that package access assigns a role to every HTTP route and gRPC
// method.
func TestEveryRouteHasARole(t *testing.T) {
	o, n, ls := startNode(t)
	calls := []string{}
	for service, info := range ls.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			calls = append(calls, "/"+service+"/"+m.Name)
		}
	}
	for _, m := range drosselv1.Reservations_ServiceDesc.Methods {
		calls = append(calls, "/"+drosselv1.Reservations_ServiceDesc.ServiceName+"/"+m.MethodName)
	}
	cfg := o.webConfig(ls, n, nil)
	for _, path := range web.Routes(ls.limiter(door.HTTP, n), cfg) {
		path = strings.ReplaceAll(path, "{policy}", "api")
		calls = append(calls, "GET "+path, "POST "+path)
	}
	if len(calls) < 55 {
		t.Errorf("found only %d calls: %q", len(calls), calls)
	}
	for _, c := range calls {
		if _, known := access.RoleOf(c); !known {
			t.Errorf("%s has no role: add it to the roles of package access", c)
		}
	}
}

// TestTokenFileReload checks that a new token in --admin-token-file replaces the old one within
// seconds, and that invalid content changes nothing.
func TestTokenFileReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "token")
		write := func(text string) {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * filePollInterval)
		}
		first, second := access.NewText(), access.NewText()
		write(first)
		f := accessFlags{tokenFile: name}
		if err := f.prepareTokens(); err != nil {
			t.Fatal(err)
		}
		f.guard = access.New(access.Config{Now: time.Now, Book: func() *access.Book { return nil }, Own: f.adminToken})
		defer f.watchTokenFile(slog.New(slog.DiscardHandler))()
		enter := f.guard.Hook(access.Door{})
		accepted := func(token string) bool {
			caller := &door.Caller{Method: "POST /v1/policies/apply", Address: "192.0.2.1:9"}
			caller.Header = func(name string) []string {
				if name == "Authorization" {
					return []string{"Bearer " + token}
				}
				return nil
			}
			_, err := enter(t.Context(), caller)
			return err == nil
		}
		for _, step := range []struct {
			text          string
			first, second bool
		}{
			{first, true, false}, {"\ufeff" + second + "\r\n", false, true}, {"", false, true},
			{"short", false, true}, {first, true, false},
		} {
			write(step.text)
			if a, b := accepted(first), accepted(second); a != step.first || b != step.second {
				t.Errorf("with %q in the file the first token is accepted: %v, the second: %v", step.text, a, b)
			}
		}
	})
}
