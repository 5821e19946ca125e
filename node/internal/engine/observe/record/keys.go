package record

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/topkeys"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// ForwardsPerSample is the number of forwarded checks that an event in Keys.Forwards stands for.
const ForwardsPerSample = 64

// noKey is shown for requests that lack their key, or whose policy is unknown.
const noKey = "(no key)"

// Keys ranks the keys of this node's callers by what has gone wrong, and by the load on their owners.
// A nil Keys records nothing.
type Keys struct {
	Errors, Fallbacks, Failures, Forwards topkeys.Table

	cl    *cluster.Cluster
	rules *rules.Active
	names *denials.Names
}

// Error records a request that has ended in an error, for each of its policies.
func (ks *Keys) Error(req *policy.Request) {
	if ks == nil {
		return
	}
	add := func(policyName, name string) {
		id := ks.cl.BucketID([]byte(policyName + "\x00" + name)) // the request may have no bucket
		ks.Errors.Add(ks.cl.Elapsed(), id, policyName, func() string { return name })
	}
	set := ks.rules.Load()
	if req.Limit != nil {
		p, _ := set.Policies.Policy(req.Policy) // if there is one, it knows whether the key is a secret
		add(req.Policy[:min(len(req.Policy), policy.MaxNameBytes)], cmp.Or(nameOf(p, req), noKey))
		return
	}
	var matching []*rules.Rule
	if req.Policy == "" {
		matching, _ = set.Match(nil, nil, req, nil) // that may be the error
	} else if r, err := set.Rule(req.Policy); err == nil {
		matching = append(matching, r)
	}
	if len(matching) == 0 {
		add("", noKey)
	}
	for _, r := range matching {
		switch _, err := r.Policy.AppendKey(nil, req); {
		case err == nil:
			add(r.Policy.Name, nameOf(r.Policy, req))
		case req.Policy != "" && req.Attributes != nil && errors.Is(err, policy.ErrMissingKey):
			// A remote middleware tries its attributes first, and then the client's address.
		default:
			add(r.Policy.Name, noKey)
		}
	}
}

// Fallback records a check that a fallback has decided.
func (ks *Keys) Fallback(k *rules.Key, req *policy.Request) {
	if ks != nil {
		ks.add(&ks.Fallbacks, k, req)
	}
}

// Forwarded samples the checks that another node has decided.
func (ks *Keys) Forwarded(k *rules.Key, req *policy.Request) {
	if ks != nil && rand.Uint32()%ForwardsPerSample == 0 {
		ks.add(&ks.Forwards, k, req)
	}
}

func (ks *Keys) add(to *topkeys.Table, k *rules.Key, req *policy.Request) {
	to.Add(ks.cl.Elapsed(), k.ID, k.Plan.Name, func() string { return nameOf(k.Plan.Policy, req) })
}

// Reserved remembers the name of a key for Failed, because a reservation's ID does not contain it.
func (ks *Keys) Reserved(k *rules.Key, req *policy.Request) {
	if ks != nil && !k.Plan.Inline && len(k.Plan.Policy.Key) > 0 && ks.names.Wants(k.ID) {
		ks.names.Learn(k.ID, k.Plan.Policy.KeyText(req), time.Now())
	}
}

// Failed records a call that has failed upstream.
func (ks *Keys) Failed(pl *rules.Plan, id bucket.ID) {
	if ks != nil {
		ks.Failures.Add(ks.cl.Elapsed(), id, pl.Name, func() string { return ks.names.Seek(id) })
	}
}

func (ks *Keys) forget(name string) {
	for _, t := range []*topkeys.Table{&ks.Errors, &ks.Fallbacks, &ks.Failures, &ks.Forwards} {
		t.Forget(name[:min(len(name), denials.MaxText)])
	}
}

// nameOf returns the key of a request without its secrets, in memory of its own.
func nameOf(p *policy.Policy, req *policy.Request) string {
	text := p.KeyText(req)
	return strings.Clone(text[:min(len(text), denials.MaxText)])
}
