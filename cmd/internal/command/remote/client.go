package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// A Client calls the HTTP API of a node.
type Client struct {
	// Addr is the value of --addr: HOST:PORT, or a URL.
	Addr string
}

const (
	// Timeout bounds a request that the node answers without waiting.
	Timeout = 10 * time.Second
	// SlowTimeout is for requests in which the node itself waits for owners or searches its disk.
	SlowTimeout = 30 * time.Second
)

// A temporaryError is the failure of a request that may succeed if it is repeated.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() error { return e.error }

// IsTemporary reports whether a request that has failed with err may succeed if it is repeated.
func IsTemporary(err error) bool {
	_, ok := errors.AsType[temporaryError](err)
	return ok
}

// MaxResponseBytes bounds the size of a response body.
const MaxResponseBytes = 16 << 20

// Ask sends a request and decodes the response into out. The error selects the exit code: it is a
// plain error if the node rejected the input, and a cli.Unknown otherwise.
func (c Client) Ask(ctx context.Context, method, path string, in, out any) error {
	return c.AskWithin(ctx, Timeout, method, path, in, out)
}

// Get asks the node at addr for the response of a route, like Client.Ask.
func Get[Out any](ctx context.Context, addr, path string) (out Out, err error) {
	err = Client{addr}.Ask(ctx, http.MethodGet, path, nil, &out)
	return out, err
}

// Post is like Get for a route with a body.
func Post[Out any](ctx context.Context, addr, path string, in any) (out Out, err error) {
	err = Client{addr}.Ask(ctx, http.MethodPost, path, in, &out)
	return out, err
}

// AskWithin is like Ask, with a custom timeout.
func (c Client) AskWithin(ctx context.Context, timeout time.Duration, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := c.Send(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, MaxResponseBytes))
	if err != nil {
		return cli.Unknown(temporaryError{fmt.Errorf("read the response of %s: %w", c.Addr, err)})
	}
	switch res.StatusCode {
	case http.StatusOK:
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return temporaryError{ResponseError(c.Addr, res.StatusCode, text)}
	default:
		return ResponseError(c.Addr, res.StatusCode, text)
	}
	if err := json.Unmarshal(text, out); err != nil {
		return cli.Unknown(fmt.Errorf("%s is not a Drossel node: %w", c.Addr, err))
	}
	return nil
}

// Send sends a request with in as its JSON body, unless that is nil.
func (c Client) Send(ctx context.Context, method, path string, in any) (*http.Response, error) {
	base := c.Addr
	if !strings.Contains(base, "://") {
		base = connectionOf(ctx).scheme() + "://" + base
	}
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(text)
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, body)
	if err != nil {
		return nil, fmt.Errorf("--addr is %q, want HOST:PORT of a node's --http: %w", c.Addr, err)
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	res, err := connectionOf(ctx).do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err
		}
		err = fmt.Errorf("no node answers at %s: %w (--addr is the --http address of a node)", c.Addr, err)
		return nil, cli.Unknown(temporaryError{err})
	}
	return res, nil
}

// ErrUnsupported is wrapped by the error for a route that the node does not have.
var ErrUnsupported = errors.New("does not support this command")

// A nodeError is an error that a node has sent.
type nodeError struct{ message, reason string }

func (e nodeError) Error() string { return e.message }

// Reason returns the word with which a node has refined the code of err, or "".
func Reason(err error) string {
	e, _ := errors.AsType[nodeError](err)
	return e.reason
}

// ResponseError converts a node's error response to an error.
func ResponseError(addr string, status int, text []byte) error {
	var answer struct {
		Error struct{ Code, Message, Reason string }
	}
	if status == http.StatusBadRequest && bytes.Contains(text, []byte("HTTP request to an HTTPS server")) {
		return cli.Unknown(fmt.Errorf("%s requires TLS: use --addr https://%s, with --tls-ca for a private CA", addr, addr))
	}
	if json.Unmarshal(text, &answer) != nil || answer.Error.Message == "" {
		return cli.Unknown(fmt.Errorf("unexpected response from %s (HTTP %d): is it the --http address of a node?",
			addr, status))
	}
	if answer.Error.Reason == "unknown_path" {
		return cli.Unknown(fmt.Errorf("the node at %s %w: check its --apis and its version", addr, ErrUnsupported))
	}
	var err error = nodeError{answer.Error.Message, answer.Error.Reason}
	switch status {
	case http.StatusUnauthorized:
		err = fmt.Errorf("%w (set the access token with --token-file or DROSSEL_TOKEN)", err)
	case http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge:
		return err
	}
	return cli.Unknown(err)
}
