package review

import (
	"cmp"
	"maps"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/envoy"
)

// sent are the attributes that front doors send by themselves, and the one that tiers go by. All others are sent by programs of the user, or read
// from headers that he names, and may have any name.
var sent = []string{"route", "host", "method", "ip", policy.TierAttribute, envoy.DomainAttribute, envoy.DescriptorAttribute}

// usual are names that are spelled right, of others that programs often send.
var usual = []string{"user", "tenant", "customer", "client", "model", "team", "account", "api_key"}

// maxNames is how many attributes of a file are compared with each other. More are made by a program, which does not mistype.
const maxNames = 200

// use is a place where an attribute is named.
type use struct {
	name         string
	path         []string
	line, column int
	named        bool // by the configuration of Envoy, which may use any name
}

// attributes doubts attributes that are surely meant to be others: those that front doors send, or that are named elsewhere in the file.
func (r *reviewer) attributes() {
	uses := r.uses()
	count := map[string]int{}
	var names []string // in the order of the text
	for _, u := range uses {
		if count[u.name]++; count[u.name] == 1 {
			names = append(names, u.name)
		}
	}
	for _, u := range uses {
		_, declared := r.of.Attributes[u.name]
		if declared || u.named || slices.Contains(sent, u.name) {
			continue
		}
		if meant := misspelt(u.name, sent); meant != "" {
			r.doubt(u.path, "attribute %q: nothing sends it but a program of your own: did you mean %q?", u.name, meant)
		} else if len(names) > maxNames {
			continue
		} else if meant := meantElsewhere(u.name, names, count); meant != "" {
			r.doubt(u.path, "attribute %q is another one than %q, which this file has elsewhere: did you mean %q?", u.name, meant, meant)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.of.Attributes)) {
		if count[name] > 0 {
			continue
		}
		if meant := misspelt(name, slices.Concat(names[:min(len(names), maxNames)], sent)); meant != "" {
			r.doubt([]string{"attributes", name}, "attribute %q: no policy uses it, and it says nothing of %q: did you mean %q?", name, meant, meant)
		}
	}
}

// isEnvoys says whether a path leads to something of a policy for descriptors of Envoy. Its configuration chooses their names and values.
func (r *reviewer) isEnvoys(path []string) bool { return path[0] == "policies" && r.envoys[path[1]] }

// meantElsewhere returns the attribute that one of these names is a misspelling of, or "". Of two that are alike that one is right which is
// usual, or named more often, or first.
func meantElsewhere(name string, names []string, count map[string]int) string {
	if slices.Contains(usual, name) {
		return ""
	}
	for i, other := range names {
		right := slices.Contains(usual, other) || count[name] == 1 && (count[other] > 1 || i < slices.Index(names, name))
		if right && isMisspelling(name, other) {
			return other
		}
	}
	return ""
}

// uses returns all places where policies name attributes, in the order of the text.
func (r *reviewer) uses() (all []use) {
	add := func(name string, path ...string) {
		at := r.text.find(path...)
		all = append(all, use{name, slices.Clone(path), at.Line, at.Column, r.isEnvoys(path)})
	}
	r.conditions(func(c policy.Condition, path ...string) {
		for _, name := range slices.Sorted(maps.Keys(c)) {
			add(name, append(slices.Clone(path), name)...)
		}
	})
	if r.of.Prices != nil && r.of.Prices.By != "" {
		add(r.of.Prices.By, "prices", "by")
	}
	for i := range r.of.Policies {
		p := &r.of.Policies[i]
		for _, part := range p.Key {
			for _, name := range alternatives(part) {
				add(name, in(p, "key", part)...)
			}
		}
		for _, part := range p.FairBy {
			for _, name := range alternatives(part) {
				add(name, in(p, "fair_by", part)...)
			}
		}
		if p.Usage != nil && p.Usage.Subject != "" {
			add(p.Usage.Subject, in(p, "usage", "subject")...)
		}
		if p.Weights.By != "" {
			add(p.Weights.By, in(p, "cost", "by")...)
		}
	}
	slices.SortStableFunc(all, func(a, b use) int { return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.column, b.column)) })
	return all
}
