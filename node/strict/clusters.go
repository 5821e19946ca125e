package strict

import (
	"context"
	"strconv"
	"time"
)

const (
	// clustersKey is a hash from the fingerprints of the clusters that use a server to the Unix time at
	// which each last announced itself.
	clustersKey      = "drossel:clusters"
	announceInterval = 10 * time.Minute
	announcedFor     = time.Hour
)

// Announce keeps the public fingerprint of a cluster's secret in Redis, for Inspection.OtherSecrets.
// A node calls it for its Config.Strict. It does not block.
func (c *Client) Announce(fingerprint string) {
	for _, e := range c.endpoints {
		e.fingerprint.Store(&fingerprint)
		e.wake.Send()
	}
}

// announce renews this cluster's entry, and returns the number of other current ones. It ignores errors,
// which checks and inspections report.
func (e *endpoint) announce(ctx context.Context) (others int) {
	own := e.fingerprint.Load()
	if own == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	c := *e.client.Load()
	replies := c.DoMulti(ctx,
		c.B().Hset().Key(clustersKey).FieldValue().FieldValue(*own, strconv.FormatInt(time.Now().Unix(), 10)).Build(),
		c.B().Pexpire().Key(clustersKey).Milliseconds(announcedFor.Milliseconds()).Build(),
		c.B().Hgetall().Key(clustersKey).Build())
	all, _ := replies[2].AsIntMap()
	for fingerprint, at := range all {
		if time.Since(time.Unix(at, 0)) > announcedFor {
			c.Do(ctx, c.B().Hdel().Key(clustersKey).Field(fingerprint).Build())
		} else if fingerprint != *own {
			others++
		}
	}
	return others
}
