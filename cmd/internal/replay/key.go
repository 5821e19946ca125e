package replay

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// salt keeps a reader of a report from testing guesses against the hashes of secrets.
var salt = sync.OnceValue(rand.Text)

// keyWriter writes keys as the replayed policies treat them: addresses as the networks that count, and secrets as hashes.
type keyWriter struct {
	policy *policy.Policy // knows no secrets, because it would write them all alike
	kinds  map[string]policy.Attribute
}

func newKeyWriter(opt Options) (*keyWriter, error) {
	w := &keyWriter{policy: &policy.Policy{Name: "replay", Key: opt.Key, Unlimited: true}, kinds: opt.Attributes}
	public := maps.Clone(opt.Attributes)
	maps.DeleteFunc(public, func(_ string, a policy.Attribute) bool { return a.Hash })
	if len(public) == 0 {
		return w, nil
	}
	set, err := policy.Definition{Attributes: public, Policies: []policy.Policy{*w.policy}}.Set()
	if err == nil {
		w.policy, err = set.Policy(w.policy.Name)
	}
	return w, err
}

// key returns the key of a request as people read it: the way everything else writes it, so that what the replay
// names can be found again. ok is false if the request lacks an attribute of the key. Different keys have different
// texts.
func (w *keyWriter) key(req *policy.Request) (key string, ok bool) {
	for _, part := range w.policy.Key {
		there := false
		for name := range strings.SplitSeq(part, "|") {
			value := req.Attributes[name]
			if there = there || value != ""; value != "" && w.kinds[name].Hash {
				req = &policy.Request{Attributes: maps.Clone(req.Attributes)}
				req.Attributes[name] = hashed(value)
			}
		}
		if !there {
			return "", false
		}
	}
	return w.policy.KeyText(req), true
}

func hashed(secret string) string {
	h := hmac.New(sha256.New, []byte(salt()))
	h.Write([]byte(secret))
	return fmt.Sprintf("hash-%.8x", h.Sum(nil))
}

// public returns the value of an attribute, unless it is a secret.
func (w *keyWriter) public(req *policy.Request, name string) string {
	if w.kinds[name].Hash {
		return ""
	}
	return req.Attributes[name]
}
