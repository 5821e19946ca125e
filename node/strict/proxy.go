package strict

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"

	"github.com/redis/rueidis"
)

// A proxyClient is a client of a Redis proxy, which may know only the commands that have a key. Some
// proxies close the connection on any other.
type proxyClient struct{ rueidis.Client }

// dial returns a connected client. If the server rejects the usual handshake, it is taken for a proxy.
func dial(option rueidis.ClientOption) (rueidis.Client, error) {
	c, err := dialServer(option)
	if err == nil || option.Sentinel.MasterSet != "" || len(option.InitAddress) > 1 || !mayBeProxy(err) {
		return c, err
	}
	proxy, proxyErr := rueidis.NewClient(forProxy(option))
	if proxyErr != nil {
		if proxy != nil {
			proxy.Close()
		}
		if _, isReply := rueidis.IsRedisErr(proxyErr); isReply && !isWrongLogin(err) {
			return nil, proxyErr
		}
		return nil, err
	}
	// The first failure may have been transient, and a proxyClient does not follow a cluster's redirects.
	if c, err = dialServer(option); err == nil || !mayBeProxy(err) {
		proxy.Close()
		return c, err
	}
	return proxyClient{proxy}, nil
}

// mayBeProxy reports whether err may be the reaction to an unknown command.
func mayBeProxy(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Timeout()) {
		return false
	}
	return !errors.Is(err, context.DeadlineExceeded) && !strings.Contains(err.Error(), "WRONGPASS")
}

// forProxy returns options whose handshake has only AUTH, PING and SELECT.
func forProxy(option rueidis.ClientOption) rueidis.ClientOption {
	option.AlwaysRESP2 = true
	option.ForceSingleClient = true
	option.ClientName = ""
	option.ClientSetInfo = rueidis.DisableClientSetInfo
	connect := option.DialCtxFn
	if connect == nil {
		connect = dialTCP
	}
	option.DialCtxFn = func(ctx context.Context, addr string, d *net.Dialer, config *tls.Config) (net.Conn, error) {
		conn, err := connect(ctx, addr, d, config)
		if err != nil {
			return nil, err
		}
		return &proxyConn{Conn: conn}, nil
	}
	return option
}

func dialTCP(ctx context.Context, addr string, d *net.Dialer, config *tls.Config) (net.Conn, error) {
	if config != nil {
		return (&tls.Dialer{NetDialer: d, Config: config}).DialContext(ctx, "tcp", addr)
	}
	return d.DialContext(ctx, "tcp", addr)
}

// A proxyConn sends PING instead of HELLO 2, which rueidis has no option to omit. The handshake is the
// first write, and rueidis does not need the reply.
type proxyConn struct {
	net.Conn
	greeted bool
}

func (c *proxyConn) Write(p []byte) (int, error) {
	if c.greeted {
		return c.Conn.Write(p)
	}
	c.greeted = true
	const hello, ping = "*2\r\n$5\r\nHELLO\r\n$1\r\n2\r\n", "*1\r\n$4\r\nPING\r\n"
	if _, err := c.Conn.Write(bytes.Replace(p, []byte(hello), []byte(ping), 1)); err != nil {
		return 0, err
	}
	return len(p), nil
}
