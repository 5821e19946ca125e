package gatewaywatch

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/transport/door"
)

func wantTally(t *testing.T, tally *Tally, failed, calls uint64, lastError string) {
	t.Helper()
	if c := tally.Count("", ""); c.Failed != failed || c.Calls != calls || !strings.Contains(c.LastError, lastError) {
		t.Errorf("%+v, want %d of %d, and %q", c, failed, calls, lastError)
	}
}

func TestHTTP(t *testing.T) {
	var w Watcher
	observe := w.HTTP()
	for _, err := range []error{errors.New("status 400: boom"), nil, nil} {
		observe("/v1/check", err)
		observe("/v1/members", err)
	}
	wantTally(t, w.Tally(listener, "/v1/check"), 1, 3, "status 400: boom")
}

type callingRegistrar struct{}

func (callingRegistrar) RegisterService(desc *grpc.ServiceDesc, _ any) {
	for _, err := range []error{errors.New("boom"), nil} {
		desc.Methods[0].Handler(nil, context.Background(), func(any) error { return err }, nil)
	}
}

func TestGRPC(t *testing.T) {
	var w Watcher
	method := grpc.MethodDesc{MethodName: "M"}
	method.Handler = func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		return nil, decode(nil)
	}
	w.GRPC(callingRegistrar{}).RegisterService(&grpc.ServiceDesc{ServiceName: "S", Methods: []grpc.MethodDesc{method}}, nil)
	wantTally(t, w.Tally(listener, "S/M"), 1, 2, "boom")
}

type failingCells struct{ door.Cells }

func (failingCells) ApplyCells(_ context.Context, calls []cell.Call) {
	calls[1].Err = errors.New("boom")
}

func TestRedis(t *testing.T) {
	var w Watcher
	cells, _ := w.Redis(failingCells{}, nil)
	cells.ApplyCells(t.Context(), make([]cell.Call, 3))
	wantTally(t, w.Tally(listener, "--redis-listen"), 1, 1, "boom")
}

type oneConn struct {
	net.Listener
	conn net.Conn
}

func (l oneConn) Accept() (net.Conn, error) { return l.conn, nil }

func TestTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tally Tally
		for _, sent := range []string{"GET / HTTP/1.1\r\n", ""} { // the second is a health check
			client, server := net.Pipe()
			tally.TLS(oneConn{conn: server}, new(tls.Config)).Accept()
			io.WriteString(client, sent)
			client.Close()
			synctest.Wait()
		}
		wantTally(t, &tally, 1, 1, "does not look like a TLS handshake")
	})
}
