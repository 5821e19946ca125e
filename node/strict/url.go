package strict

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/redis/rueidis"
)

// parse converts a Redis URL to client options. Its errors never contain a password.
func parse(rawURL string, cfg *Config) (option rueidis.ClientOption, err error) {
	option, err = parseURL(rawURL)
	if err != nil {
		if urlErr, ok := errors.AsType[*url.Error](err); ok { // its text quotes the password
			err = urlErr.Err
		}
		if hasUnescapedPassword(rawURL) { // the error would quote part of the password as a port or a path
			err = errors.New("invalid URL; in a password, escape / ? # as %2F %3F %23")
		} else if strings.HasPrefix(err.Error(), "invalid port") { // a list may have been split inside a password
			err = errors.New("invalid port; in a password, escape a comma as %2C")
		}
		return option, fmt.Errorf("%w: want redis://USER:PASSWORD@HOST:PORT, rediss:// for TLS, "+
			"with ?addr=HOST:PORT for further nodes of a cluster, and ?master_set=NAME for sentinels", err)
	}
	option.DisableCache, option.DisableRetry = true, true
	option.ClientName = "drossel"
	if option.TLSConfig != nil { // verify each server's certificate against its own host name
		option.TLSConfig.RootCAs, option.TLSConfig.ServerName = cfg.RootCAs, ""
		option.Sentinel.TLSConfig = option.TLSConfig.Clone()
	}
	option.Dialer.Timeout = dialTimeout
	option.Sentinel.Dialer = option.Dialer
	option.Sentinel.TopologyRefreshInterval = refreshInterval
	option.ClusterOption.ShardsRefreshInterval = refreshInterval
	option.ConnWriteTimeout = writeTimeout
	return option, nil
}

// parseURL extends rueidis.ParseURL by the sentinels' credentials, an empty path, and further
// addresses without a port.
func parseURL(rawURL string) (option rueidis.ClientOption, err error) {
	u, err := url.Parse(rawURL)
	if err != nil {
		return option, err
	}
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // as in the other password
	if err != nil {
		return option, errors.New("invalid parameters; in a password, escape % & ; as %25 %26 %3B")
	}
	for i, addr := range query["addr"] {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			query["addr"][i] = net.JoinHostPort(strings.Trim(addr, "[]"), cmp.Or(u.Port(), "6379"))
		}
	}
	u.RawQuery = query.Encode()
	u.Path = strings.TrimSuffix(u.Path, "/")
	if option, err = rueidis.ParseURL(u.String()); err != nil {
		return option, err
	}
	s := &option.Sentinel
	s.Username, s.Password = query.Get("sentinel_username"), query.Get("sentinel_password")
	if s.MasterSet == "" && s.Username+s.Password != "" {
		return option, errors.New("sentinel_username and sentinel_password need master_set")
	}
	return option, nil
}

// hasUnescapedPassword reports whether a character that ends the host part of a URL precedes its
// last @.
func hasUnescapedPassword(url string) bool {
	_, rest, _ := strings.Cut(url, "://")
	return strings.ContainsAny(rest[:max(strings.LastIndexByte(rest, '@'), 0)], "/?#")
}
