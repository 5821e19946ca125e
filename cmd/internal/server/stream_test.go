package server

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/access"
)

// middlewareLine is what the clients' middlewares send for a named policy.
const middlewareLine = "+1\tPrefer: reservation, slot\t" + `{"policy":"api","attributes":{},"max_wait":"600000ms","http":{}}` +
	"\taroute_pattern\t/items/{id}\ti192.0.2.1\tmGET\thexample.com\tp/items/7\n"

// openLeanStream starts a daemon, and returns it with a function that sends a line with its admin token.
func openLeanStream(t *testing.T) (*Options, *listeners, func(line []byte) []byte) {
	t.Helper()
	const token = access.Prefix + "0123456789012345678901234567890123456789012"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"limits.yaml": `{version: 1, policies: {api: {key: [ip], limits: [{rate: 1M/min}]}}}`, "token": token,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o, _, ls := startNode(t, "--policy", filepath.Join(dir, "limits.yaml"), "--admin-token-file", filepath.Join(dir, "token"))
	ls.markStarted()
	conn, err := net.Dial("tcp", ls.httpAddr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "GET /v1/stream HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer %s\r\n"+
		"Connection: Upgrade\r\nUpgrade: drossel-checks\r\n\r\n", token)
	in := bufio.NewReader(conn)
	if res, err := http.ReadResponse(in, nil); err != nil || res.Header.Get("Drossel-Lines") != "lean" {
		t.Fatalf("got %v, %v; want an offer of lean lines", res, err)
	}
	return o, ls, func(line []byte) []byte {
		conn.Write(line)
		answer, err := in.ReadSlice('\n')
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
}

func TestAllocationsOfLeanLine(t *testing.T) {
	machine.SkipRace(t)
	_, _, ask := openLeanStream(t)
	line := []byte(middlewareLine)
	got := testing.AllocsPerRun(2000, func() {
		if answer := ask(line); !bytes.HasPrefix(answer, []byte("+1\t1000000\t")) {
			t.Fatalf("got %q", answer)
		}
	})
	if budget := 15.0; got > budget {
		t.Errorf("a line with an access token takes %v allocations, want at most %v", got, budget)
	}
}

func TestLeanLinesAreCountedAndVerified(t *testing.T) {
	o, ls, ask := openLeanStream(t)
	ask([]byte(middlewareLine))
	ask([]byte("+2\t" + `{"policy":"none"}` + "\tkann\n"))
	if got := ls.gateways.Tally("listener", "/v1/check").Count("", ""); got.Calls != 2 || got.Failed != 1 || !strings.Contains(got.LastError, "404") {
		t.Errorf("got %+v, want two calls, of which one has failed with 404", got)
	}
	o.access.guard.SetOwn([]access.Hash{access.HashOf("another")})
	if answer := ask([]byte(middlewareLine)); !bytes.HasPrefix(answer, []byte("1\t401\t")) {
		t.Errorf("after the token was replaced: got %q, want status 401", answer)
	}
}
