package apikeys

import (
	"bytes"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
)

// formerScheme is the spelling whose usage and overrides move to the bare key. In data of cluster
// version 0, each spelling of an API key has its own bucket, and this is the one that clients send.
const formerScheme = "Bearer "

// BucketID returns the bucket of a request under p. All spellings of an API key share the bucket of
// the bare key.
func BucketID(cl *cluster.Cluster, p *policy.Policy, req *policy.Request) (_ bucket.ID, err error) {
	var buf [128]byte
	var key []byte
	if p.HasAPIKey() {
		key, err = p.AppendKeyWithScheme(buf[:0], req, "")
	} else {
		key, err = p.AppendKey(buf[:0], req)
	}
	return cl.BucketID(key), err
}

// FormerID returns the bucket that the request had with "Bearer KEY" at cluster version 0.
// ok is false if the cluster was founded empty, or if the request's key has no API key.
func FormerID(cl *cluster.Cluster, p *policy.Policy, req *policy.Request) (id bucket.ID, ok bool) {
	if !p.HasAPIKey() || !cl.HasLegacyData() {
		return id, false
	}
	current, err := BucketID(cl, p, req)
	key, _ := p.AppendKeyWithScheme(nil, req, formerScheme)
	id = cl.BucketID(key)
	return id, err == nil && id != current
}

// Spellings returns the encoded keys under which a request may have been counted: with its API key
// as sent, bare, and with "Bearer ".
func Spellings(p *policy.Policy, req *policy.Request) ([][]byte, error) {
	sent, err := p.AppendKey(nil, req)
	if err != nil {
		return nil, err
	}
	all := [][]byte{sent}
	for _, scheme := range []string{"", formerScheme} {
		key, _ := p.AppendKeyWithScheme(nil, req, scheme)
		if !slices.ContainsFunc(all, func(other []byte) bool { return bytes.Equal(key, other) }) {
			all = append(all, key)
		}
	}
	return all, nil
}

// LedgerID returns the bucket in which release 0.3 counted how much usage it had copied from a
// former bucket.
func LedgerID(cl *cluster.Cluster, former bucket.ID) bucket.ID { return cl.Sibling(former, 0) }
