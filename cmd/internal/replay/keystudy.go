package replay

import (
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

// A KeyStudy describes the requests and decisions of one key.
type KeyStudy struct {
	KeyCount
	// Timeline covers the whole log.
	Timeline Timeline
	// FirstDenied and LastDenied are the times of its first and last denial.
	FirstDenied, LastDenied time.Time
	// ByLimit counts its denials.
	ByLimit map[LimitID]int64
	// Routes, Folders (such as "/v1/users/*") and Agents count the key's requests. Secret
	// attributes are omitted.
	Routes, Folders, Agents Frequent
	// Worst is the stretch with the most denials.
	Worst Stretch

	current    Stretch
	counts     histogram // decisions in the current stretch
	refilledAt time.Time // when the key's limits will be full again
}

// A Stretch is a period of activity of one key. It ends once the key's limits have been fully
// refilled for a minute.
type Stretch struct {
	SlotCount
	// First and Last are the times of its first and last request.
	First, Last time.Time
	// Timeline spans First to Last.
	Timeline Timeline
	// Limit is the limit that denied first. It is set only for a token bucket that belongs to this
	// key alone and charges one token per request.
	Limit bucket.Limit
}

func (k *KeyStudy) add(at time.Time, d *policy.Decision) {
	if at.Sub(k.refilledAt) > time.Minute {
		k.endStretch()
		k.current.First = at
	}
	if refilledAt := at.Add(d.ResetAfter); refilledAt.After(k.refilledAt) {
		k.refilledAt = refilledAt
	}
	delta := SlotCount{Admitted: 1}
	if !d.Allowed {
		if k.Denied == 0 {
			k.FirstDenied = at
		}
		delta, k.LastDenied = SlotCount{Denied: 1}, at
		k.ByLimit[LimitID{d.Policy, d.LimitName}]++
	}
	k.Admitted += delta.Admitted
	k.Denied += delta.Denied
	k.Timeline.slot(at).add(delta)
	k.counts.at(at).add(delta)
	k.current.add(delta)
	k.current.Last = at
}

func (k *KeyStudy) endStretch() {
	if k.current.Denied > k.Worst.Denied {
		k.Worst = k.current
		k.Worst.Timeline = k.counts.timeline(k.Worst.First, k.Worst.Last)
	}
	k.current, k.counts = Stretch{}, histogram{}
}

// findLimit sets s.Limit from the denial d. key lists the attributes by which the report groups
// requests.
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

// folderOf returns the folder of a route, at most two levels deep, followed by "*".
func folderOf(route string) string {
	parts := strings.SplitN(route, "/", 4)
	if len(parts) > 2 {
		parts[len(parts)-1] = "*"
	}
	return strings.Join(parts, "/")
}

const (
	maxFrequent = 1000 // distinct strings
	maxText     = 200  // characters per string
)

// Frequent counts strings in bounded memory, using the Misra-Gries algorithm.
type Frequent struct {
	// Counts includes every string that accounts for more than 0.1% of the total.
	Counts map[string]int64
	// Inexact reports that there were too many distinct strings. Each count may then be low by 0.1%
	// of the total.
	Inexact bool
}

func (f *Frequent) add(text string) {
	if text == "" {
		return
	}
	if f.Counts == nil {
		f.Counts = map[string]int64{}
	}
	f.Counts[weblog.Printable(text, maxText)]++
	if len(f.Counts) <= maxFrequent {
		return
	}
	f.Inexact = true
	for text := range f.Counts {
		f.Counts[text]--
		if f.Counts[text] == 0 {
			delete(f.Counts, text)
		}
	}
}
