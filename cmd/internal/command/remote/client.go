package main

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

// A client calls the HTTP API of a node.
type client struct{ addr string }

const (
	askTimeout = 10 * time.Second
	// slowAskTimeout is for requests in which the node itself waits for owners or searches its disk.
	slowAskTimeout = 30 * time.Second
)

// A temporaryError is the failure of a request that may succeed if it is repeated.
type temporaryError struct{ error }

func (e temporaryError) Unwrap() error { return e.error }

// maxResponseBytes bounds the size of a response body.
const maxResponseBytes = 16 << 20

// ask sends a request and decodes the response into out. The error selects the exit code: it is a
// plain error if the node rejected the input, and a cli.Unknown otherwise.
func (c client) ask(ctx context.Context, method, path string, in, out any) error {
	return c.askWithin(ctx, askTimeout, method, path, in, out)
}

// askWithin is like ask, with a custom timeout.
func (c client) askWithin(ctx context.Context, timeout time.Duration, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := c.send(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	if err != nil {
		return cli.Unknown(temporaryError{fmt.Errorf("read the response of %s: %w", c.addr, err)})
	}
	switch res.StatusCode {
	case http.StatusOK:
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return temporaryError{responseError(c.addr, res.StatusCode, text)}
	default:
		return responseError(c.addr, res.StatusCode, text)
	}
	if err := json.Unmarshal(text, out); err != nil {
		return cli.Unknown(fmt.Errorf("%s is not a Drossel node: %w", c.addr, err))
	}
	return nil
}

// send sends a request with in as its JSON body, unless that is nil.
func (c client) send(ctx context.Context, method, path string, in any) (*http.Response, error) {
	base := c.addr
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
		return nil, fmt.Errorf("--addr is %q, want HOST:PORT of a node's --http: %w", c.addr, err)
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
		err = fmt.Errorf("no node answers at %s: %w (--addr is the --http address of a node)", c.addr, err)
		return nil, cli.Unknown(temporaryError{err})
	}
	return res, nil
}

// errUnsupported is wrapped by the error for a route that the node does not have.
var errUnsupported = errors.New("runs an older version that does not support this command")

// responseError converts a node's error response to an error.
func responseError(addr string, status int, text []byte) error {
	var answer struct {
		Error struct{ Code, Message string }
	}
	if status == http.StatusBadRequest && bytes.Contains(text, []byte("HTTP request to an HTTPS server")) {
		return cli.Unknown(fmt.Errorf("%s requires TLS: use --addr https://%s, with --tls-ca for a private CA", addr, addr))
	}
	if json.Unmarshal(text, &answer) != nil || answer.Error.Message == "" {
		return cli.Unknown(fmt.Errorf("unexpected response from %s (HTTP %d): is it the --http address of a node?",
			addr, status))
	}
	if status == http.StatusNotFound && strings.HasPrefix(answer.Error.Message, "no such path") {
		return cli.Unknown(fmt.Errorf("the node at %s %w: upgrade it, or use another node", addr, errUnsupported))
	}
	err := errors.New(answer.Error.Message)
	switch status {
	case http.StatusUnauthorized:
		err = fmt.Errorf("%w (set the access token with --token-file or DROSSEL_TOKEN)", err)
	case http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge:
		return err
	}
	return cli.Unknown(err)
}
