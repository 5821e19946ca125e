package envoy

import (
	"fmt"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
)

const (
	// MaxDescriptors bounds the descriptors of one request. Routes have a handful. A request with more is
	// denied, because Envoy would let it pass after an error.
	MaxDescriptors = 64
	// MaxEntries bounds the entries of one descriptor.
	MaxEntries = 64
)

// asked is what the limiter is asked about a request, and of which descriptor each question is.
type asked struct {
	reqs   []policy.Request
	places []int
}

// without returns what is still to be asked once request wrong was refused. Refunds come last, so if one was refused the others are done.
func (a asked) without(wrong int) (rest asked) {
	for i := range a.reqs {
		if i != wrong && !(a.reqs[wrong].Refund && a.reqs[i].Refund) {
			rest.reqs, rest.places = append(rest.reqs, a.reqs[i]), append(rest.places, a.places[i])
		}
	}
	return rest
}

// denied says whether some of the decisions denies the whole: one about what gives back does not.
func (a asked) denied(ds []policy.Decision) bool {
	for i := range ds {
		if !ds[i].Allowed && !a.reqs[i].Refund {
			return true
		}
	}
	return false
}

// requests says what the limiter is asked about a request. A descriptor that gives back nothing is not asked about. Errors wrap
// policy.ErrInvalid. If one is about a descriptor, the others are asked about.
func requests(in *rls.RateLimitRequest) (a asked, err error) {
	descriptors := in.GetDescriptors()
	switch {
	case in.GetDomain() == "":
		return a, fmt.Errorf("%w: domain is empty: name one, which is the domain of the filter in Envoy", policy.ErrInvalid)
	case len(descriptors) == 0:
		return a, fmt.Errorf("%w: descriptors is empty: send at least one", policy.ErrInvalid)
	case len(descriptors) > MaxDescriptors:
		return a, fmt.Errorf("%w: %d descriptors, want at most %d", policy.ErrInvalid, len(descriptors), MaxDescriptors)
	}
	a = asked{make([]policy.Request, 0, len(descriptors)), make([]int, 0, len(descriptors))}
	for i, d := range descriptors {
		hits := uint64(max(in.GetHitsAddend(), 1)) // 0 can't be told from absent
		if own := d.GetHitsAddend(); own != nil {
			hits = own.GetValue()
		}
		if hits == 0 && d.GetIsNegativeHits() {
			continue
		}
		req := policy.Request{
			Cost:      int64(min(hits, bucket.MaxTokens)), // what is above fits into no limit, and neither does this but into the largest
			CheckOnly: hits == 0,
			Refund:    d.GetIsNegativeHits(),
			NoWait:    true, // Envoy forwards a request as soon as it is told OK
			// A descriptor has a part of what is known, and must not lift the limits of the others.
			SkipMissing: true,
		}
		if wrong := describe(&req, in.GetDomain(), d); wrong != nil {
			if err == nil {
				err = fmt.Errorf("%w: descriptor %d: %w", policy.ErrInvalid, i+1, wrong)
			}
			continue
		}
		a.reqs, a.places = append(a.reqs, req), append(a.places, i)
	}
	return a, err
}

// describe says in the request what a descriptor says of it.
func describe(req *policy.Request, domain string, d *common.RateLimitDescriptor) error {
	entries := d.GetEntries()
	if len(entries) > MaxEntries {
		return fmt.Errorf("%d entries, want at most %d", len(entries), MaxEntries)
	}
	for i, e := range entries {
		if e.GetKey() == "" {
			return fmt.Errorf("entry %d: key is empty: name one", i+1)
		}
	}
	if d.GetLimit() != nil {
		return override(req, domain, d)
	}
	req.Attributes = Attributes(domain, entries)
	return door.Bounded(req.Attributes)
}

// valueOf returns the value of an entry. That of the key "host" is in one spelling, for clients choose how they write it.
func valueOf(e *common.RateLimitDescriptor_Entry) string {
	if e.GetKey() == "host" {
		return headers.Host(e.GetValue())
	}
	return e.GetValue()
}

// Attributes returns what policies see of a descriptor with these entries.
func Attributes(domain string, entries []*common.RateLimitDescriptor_Entry) map[string]string {
	var room [8]string
	keys := room[:0]
	for _, e := range entries {
		keys = append(keys, e.GetKey())
	}
	all := make(map[string]string, len(entries)+2)
	all[DomainAttribute], all[DescriptorAttribute] = domain, DescriptorText(keys)
	for _, e := range entries {
		all[fresh(escaped(e.GetKey()), all)] = AttributeValue(valueOf(e))
	}
	return all
}
