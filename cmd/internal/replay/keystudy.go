package replay

import (
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

// KeyStudy is what one key asked for, and what it got.
type KeyStudy struct {
	KeyCount
	// Timeline covers the whole log.
	Timeline Timeline
	// FirstDenied and LastDenied are the times of its first and last denial.
	FirstDenied, LastDenied time.Time
	// ByLimit counts its denials.
	ByLimit map[LimitID]int64
	// Routes, Folders (such as "/v1/users/*") and Agents count its requests. Secrets are left out.
	Routes, Folders, Agents Frequent
	// Worst is the stretch with most denials.
	Worst Stretch

	current Stretch
	counts  counts    // of current
	rested  time.Time // when the key's limits have regained all that it took
}

// Stretch is a run of requests of one key. It ends when the key's limits have been unused for a minute.
type Stretch struct {
	SlotCount
	// First and Last are the times of its first and last request.
	First, Last time.Time
	// Timeline reaches from First to Last.
	Timeline Timeline
	// Limit denied first. It is zero unless it is a token bucket of this key alone, from which each request takes one token.
	Limit bucket.Limit
}

func (k *KeyStudy) add(at time.Time, d *policy.Decision) {
	if at.Sub(k.rested) > time.Minute {
		k.endStretch()
		k.current.First = at
	}
	if rested := at.Add(d.ResetAfter); rested.After(k.rested) {
		k.rested = rested
	}
	one := SlotCount{Admitted: 1}
	if !d.Allowed {
		if k.Denied == 0 {
			k.FirstDenied = at
		}
		one, k.LastDenied = SlotCount{Denied: 1}, at
		k.ByLimit[LimitID{d.Policy, d.LimitName}]++
	}
	k.Admitted += one.Admitted
	k.Denied += one.Denied
	k.Timeline.slot(at).add(one)
	k.counts.at(at).add(one)
	k.current.add(one)
	k.current.Last = at
}

func (k *KeyStudy) endStretch() {
	if k.current.Denied > k.Worst.Denied {
		k.Worst = k.current
		k.Worst.Timeline = k.counts.timeline(k.Worst.First, k.Worst.Last)
	}
	k.current, k.counts = Stretch{}, counts{}
}

// findLimit sets Limit from a denial. key holds the attributes by which keys are listed.
func (s *Stretch) findLimit(set *policy.Set, key []string, req *policy.Request, d *policy.Decision) {
	p, err := set.Policy(d.Policy)
	if err != nil || !slices.Equal(p.Key, key) || req.Policy == "" && len(p.When)+len(p.Not) > 0 {
		return
	}
	p = p.For(req)
	for _, l := range p.Limits {
		if l.Name == d.LimitName && l.Algorithm == bucket.TokenBucket && p.Plain() {
			s.Limit = l.Limit
		}
	}
}

// folderOf keeps the first two folders of a route.
func folderOf(route string) string {
	parts := strings.SplitN(route, "/", 4)
	if len(parts) > 2 {
		parts[len(parts)-1] = "*"
	}
	return strings.Join(parts, "/")
}

const (
	maxFrequent = 1000 // different texts
	maxText     = 200  // characters of one
)

// Frequent counts texts in bounded memory, by the method of Misra and Gries.
type Frequent struct {
	// Counts has every text that makes up more than a thousandth of all.
	Counts map[string]int64
	// Inexact says that there were too many different texts. Each count may then lack a thousandth of all.
	Inexact bool
}

func (f *Frequent) add(text string) {
	if text == "" {
		return
	}
	if f.Counts == nil {
		f.Counts = map[string]int64{}
	}
	if f.Counts[weblog.Printable(text, maxText)]++; len(f.Counts) <= maxFrequent {
		return
	}
	f.Inexact = true
	for text := range f.Counts {
		if f.Counts[text]--; f.Counts[text] == 0 {
			delete(f.Counts, text)
		}
	}
}
