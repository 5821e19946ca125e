package expiry

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/table"
)

// maxLayers bounds the temporary changes of one key.
const maxLayers = 8

// A Merge applies a change to an override, as policy.Policy.Settle does.
type Merge func(old, change string) (policy.Settled, error)

// A Result is the outcome of Schedule.Apply.
type Result struct {
	Schedule
	// Dropped is as in policy.Settled, for the requested change.
	Dropped []string
	// Warning describes an effect that the caller may not expect, or is "".
	Warning string
}

// Apply returns s after a request. An empty request removes everything but top-ups.
//
// A permanent change applies below the temporary ones, and a temporary one on top of them. Either
// replaces the temporary changes whose subjects it sets again. So repeating a change moves its
// expiry, or makes it permanent, while a change of another limit leaves it in place.
func (s Schedule) Apply(r Request, merge Merge) (res Result, err error) {
	switch {
	case r.endsEarly:
		return Result{Schedule: Schedule{permanent: s.permanent, account: s.account}}, nil
	case r.text == "":
		return Result{Schedule: Schedule{account: s.account}}, nil
	case r.then != nil:
		if res, err = (Schedule{account: s.account}).Apply(*r.then, merge); err != nil {
			return res, fmt.Errorf("%s: %w", thenField, err)
		}
		s = res.Schedule
	default:
		s.layers = withoutRestated(s.layers, r.text, merge)
	}
	settled, err := merge(s.permanent, r.text)
	if err != nil {
		return res, err
	}
	res = Result{Schedule: Schedule{permanent: s.permanent, account: s.account}, Dropped: settled.Dropped}
	if !r.IsTemporary() {
		res.permanent = settled.Text
	}
	for _, l := range s.layers {
		if _, err := merge(res.permanent, l.change); err != nil {
			res.Warning = "a temporary override that no longer fits the policy was removed: " + l.change
			continue
		}
		res.layers = append(res.layers, l)
	}
	if r.IsTemporary() {
		res.layers = append(res.layers, layer{until: r.until, change: policy.CompactStored(r.text)})
	}
	if err := res.resolve(merge); err != nil {
		return res, err
	}
	if len(res.layers) > maxLayers || len(res.Stored())-len(res.account) > table.MaxEntryBytes {
		return res, fmt.Errorf("a key can have at most %d temporary overrides, of %d bytes in all: "+
			"end them with drossel override rm --temporary, and set fewer", maxLayers, table.MaxEntryBytes)
	}
	switch text, until := Active(res.Stored(), time.Time{}); {
	case res.Warning != "":
	case !r.IsTemporary() && len(res.layers) > 0:
		res.Warning = fmt.Sprintf("a temporary override takes precedence until %s: "+
			"to end it now, run drossel override rm --temporary", until.Format(time.RFC3339))
	case r.IsTemporary() && text == res.permanent:
		res.Warning = "the permanent override is the same, so nothing changes at the expiry: " +
			"remove it with drossel override rm, and set the temporary one again"
	}
	return res, nil
}

// resolve computes the text of each layer: the permanent override with all changes that last at
// least as long.
func (s Schedule) resolve(merge Merge) error {
	for i := range s.layers {
		text := s.permanent
		for _, l := range s.layers {
			if l.until.Before(s.layers[i].until) {
				continue
			}
			settled, err := merge(text, l.change)
			if err != nil {
				return err
			}
			text = settled.Text
		}
		s.layers[i].text = text
	}
	return nil
}

// withoutRestated returns a copy of layers without those whose subjects are all set by change.
func withoutRestated(layers []layer, change string, merge Merge) []layer {
	if len(layers) == 0 {
		return nil
	}
	restated := subjectsOf(change, merge)
	return slices.DeleteFunc(slices.Clone(layers), func(l layer) bool {
		own := subjectsOf(l.change, merge)
		return own != nil && !slices.ContainsFunc(own, func(s subject) bool { return !slices.Contains(restated, s) })
	})
}

// A subject is what a change sets: the tier, the exemption from all limits, or one limit.
type subject struct{ field, limit string }

// subjectsOf returns nil if the change does not fit the policy.
func subjectsOf(change string, merge Merge) (all []subject) {
	var fields struct {
		Tier      any
		Unlimited any
		Rate      string
		Quota     string
		Limits    []struct{ Name any }
	}
	settled, err := merge("", change) // turns a map of limits into a list with names
	if err != nil || json.Unmarshal([]byte(asJSON(settled.Text)), &fields) != nil {
		return nil
	}
	if fields.Tier != nil {
		all = append(all, subject{field: "tier"})
	}
	if fields.Unlimited != nil {
		all = append(all, subject{field: "unlimited"})
	}
	if _, period, isSet := strings.Cut(fields.Rate, "/"); isSet {
		all = append(all, subject{field: "rate", limit: period})
	}
	if fields.Quota != "" {
		all = append(all, subject{field: "quota"})
	}
	for _, l := range fields.Limits {
		all = append(all, subject{limit: fmt.Sprint(l.Name)})
	}
	return all
}
