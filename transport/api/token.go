package api

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// BearerToken is an access token for ClientConfig.Token. It is sent only over TLS unless PlainText
// is set.
type BearerToken struct {
	// Text is the access token, as printed by drossel token new.
	Text string
	// PlainText allows sending the token over unencrypted connections.
	PlainText bool
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (t BearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + t.Text}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (t BearerToken) RequireTransportSecurity() bool { return !t.PlainText }

// String returns a placeholder, which keeps the token out of logs.
func (t BearerToken) String() string { return "a bearer token" }

// GoString implements fmt.GoStringer.
func (t BearerToken) GoString() string { return t.String() }

// rejectionLogInterval is the minimum time between two log messages about a node rejecting this
// client.
const rejectionLogInterval = time.Minute

// logRejection logs an error if a node rejects the client's access token or does not implement the
// call. The Fallback then decides every check, which would otherwise go unnoticed.
func (c *Client) logRejection(e *endpoint, err error, results []*drosselv1.Result) {
	code, text := status.Code(err), status.Convert(err).Message()
	if err == nil && len(results) > 0 && results[0].GetError() != nil {
		code, text = codes.Code(results[0].GetError().GetCode()), results[0].GetError().GetMessage()
	}
	msg := "a node rejects this client, so its Fallback decides; give the client an access token that may check"
	switch code {
	case codes.Unauthenticated, codes.PermissionDenied:
	case codes.Unimplemented:
		msg = "a node does not implement this call: it runs an older version, or its gRPC API is disabled; " +
			"upgrade it, or add grpc to its --apis"
	default:
		return
	}
	last, now := c.rejectionLoggedAt.Load(), time.Now().UnixNano()
	if last == 0 || now-last >= int64(rejectionLogInterval) {
		if c.rejectionLoggedAt.CompareAndSwap(last, now) {
			c.outage.log.Error(msg, "endpoint", e.addr, "code", code, "err", text)
		}
	}
}
