package api

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// BearerToken is a ClientConfig.Token: the text that drossel token new has printed, which the nodes ask for. It is sent over TLS only, unless
// PlainText is set.
type BearerToken struct {
	Text string
	// PlainText has it sent over connections that anybody on the way can read.
	PlainText bool
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (t BearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + t.Text}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (t BearerToken) RequireTransportSecurity() bool { return !t.PlainText }

// String and GoString keep the text out of logs.
func (t BearerToken) String() string { return "a bearer token" }

// GoString implements fmt.GoStringer.
func (t BearerToken) GoString() string { return t.String() }

// refusalEvery is how often the log says that a node refuses this client.
const refusalEvery = time.Minute

// noteRefusal says in the log that a node refuses this client, whatever it asks: then no check is decided but by the Fallback, and nobody would know.
func (c *Client) noteRefusal(e *endpoint, err error, results []*drosselv1.Result) {
	code, text := status.Code(err), status.Convert(err).Message()
	if err == nil && len(results) > 0 && results[0].GetError() != nil {
		code, text = codes.Code(results[0].GetError().GetCode()), results[0].GetError().GetMessage()
	}
	what := "a node refuses this client, and checks are decided by its Fallback; give the client a token that may check"
	switch code {
	case codes.Unauthenticated, codes.PermissionDenied:
	case codes.Unimplemented:
		what = "a node does not know what it is asked: it is of an earlier version, or its gRPC API is disabled; upgrade it, or add grpc to its --apis"
	default:
		return
	}
	last, now := c.refusedAt.Load(), time.Now().UnixNano()
	if last == 0 || now-last >= int64(refusalEvery) {
		if c.refusedAt.CompareAndSwap(last, now) {
			c.outage.log.Error(what, "endpoint", e.addr, "code", code, "err", text)
		}
	}
}
