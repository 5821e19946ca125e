package policy

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Settled is the result of merging a change into a key's stored override.
type Settled struct {
	// Text is the override to store, in the format of Policy.Stored. "" removes the override.
	Text string
	// Dropped names the policy's limits that no longer apply to the key, because the override's
	// list omits them.
	Dropped []string
}

// Settle computes the override to store when text is set for a key whose current override is old
// ("" for none). It is unrelated to settling a reservation. All ways of setting an override follow
// the same rules:
//   - By default, text replaces the old override. This is how programs use the APIs.
//   - A list with "keep_others: true" changes only the limits that it names. The key keeps its
//     other limits, whether they come from the old override, its tier or the policy, and follows
//     later changes to the policy. This is what the command line does without --only.
//
// Of a limit map, only the fields that it sets are stored, merged with those that were set before.
// Everything else follows the policy and the tier, including limits that are added later. If the
// tier is a limit map, the key's override in the policy file, present or future, still applies to
// the limits that the tier does not name. A new tier keeps a stored billing day.
//
// Errors are as in Stored.
func (p *Policy) Settle(old, text string) (s Settled, err error) {
	if text, err = withLimitNames(text, p.enforcedRates, toSet); err != nil {
		return s, err
	}
	if s.Text = CompactStored(text); s.Text == "" {
		return s, nil
	}
	old, _ = withLimitNames(old, p.enforcedRates, toApply) // amounts that change nothing are replaced
	if _, err := p.storedPart(text, p.enforcedRates, enforcedPart, toSet); err != nil {
		return s, err
	}
	next, old := p.readStored(text), strings.TrimSpace(old)
	switch {
	case next.tier == "" && next.keep: // merge with the old override
		if next, err = next.mergeInto(p.readPrevious(old)); err != nil {
			return s, err
		}
		s.Text = next.text(p)
	case next.tier != "" && !next.explicitKeep && p.Tiers[next.tier].isLayer():
		next.keep = true
		s.Text = next.text(p)
	case next.isMap, next.isRespelled, next.limits != nil && p.formerLimits != nil, len(next.limits) == 1 && next.limits[0].name != p.Name && next.limits[0].fields["name"] == nil:
		// Store a list, and add the name that a policy's only limit may omit.
		s.Text = next.text(p)
	}
	if next.tier != "" {
		if kept, changed := next.withBillingDays(p.readPrevious(old)); changed {
			s.Text = kept.text(p)
		}
	}
	rates, err := p.Stored(s.Text) // the merged text may be too long
	if err != nil || next.limits == nil {
		return s, err
	}
	applied := rates.ownLimits()
	if len(p.union(inFlightPart)) > 0 {
		var slots *Policy
		slots, err = p.StoredInFlight(s.Text, p.enforcedSlots)
		applied = append(applied, slots.ownLimits()...)
	}
	names := namesOf(applied)
	for _, name := range p.enforcedNames() {
		if !slices.Contains(names, name) {
			s.Dropped = append(s.Dropped, name)
		}
	}
	return s, err
}

// readPrevious parses as much of a key's current override as still applies.
func (p *Policy) readPrevious(old string) storedText {
	if old != "" {
		_, invalid := p.Stored(old)
		if invalid != nil { // if only its tier is gone, its limits still apply
			old = WithoutTier(old)
			_, invalid = p.Stored(old)
		}
		if invalid == nil {
			return p.readStored(old)
		}
	}
	return storedText{keep: true} // the key keeps the policy's limits
}

// withBillingDays adds the billing days of old to s, and reports whether old has any.
func (s storedText) withBillingDays(old storedText) (_ storedText, changed bool) {
	for _, l := range old.limits {
		if l.fields["starts"] == nil {
			continue
		}
		changed = true
		day := storedLimit{l.name, map[string]any{partialField: true, "starts": l.fields["starts"]}}
		if zone := l.fields["zone"]; zone != nil {
			day.fields["zone"] = zone
		}
		switch i := slices.IndexFunc(s.limits, func(own storedLimit) bool { return own.name == l.name }); {
		case i < 0:
			s.limits = append(s.limits, day)
		case s.limits[i].isPartial():
			s.limits[i] = s.limits[i].mergeInto(day)
		default:
			s.keepBillingDay(l)
		}
	}
	return s, changed
}

// WithoutTier rewrites an override so that its limits apply on top of the request's limits instead
// of a tier's. It returns "", which is invalid, if text has no tier or no limits.
func WithoutTier(text string) string {
	var fields map[string]any
	if yaml.Unmarshal([]byte(text), &fields) != nil || fields["tier"] == nil || fields["limits"] == nil {
		return ""
	}
	rest, _ := json.Marshal(map[string]any{"limits": fields["limits"], "keep_others": true})
	return string(rest)
}

// KeepsOthers reports whether a stored override keeps the limits that it does not name. Its effect
// then depends on the request's variant.
func KeepsOthers(text string) bool {
	if !strings.Contains(text, keepOthers) && hasNoLimitMap(text) {
		return isRateOrQuota(text)
	}
	var plain struct {
		Keep   any `json:"keep_others"`
		Limits any `json:"limits"`
	}
	if json.Unmarshal([]byte(text), &plain) == nil { // nearly all overrides are JSON, which parses ten times faster
		_, isMap := plain.Limits.(map[string]any)
		return plain.Keep == true || plain.Keep == nil && isMap
	}
	var n yaml.Node
	return yaml.Unmarshal([]byte(unescapeSlashes(text)), &n) == nil && len(n.Content) > 0 && keepsOtherLimits(n.Content[0])
}

// hasNoLimitMap is a quick test that reports true only if the override certainly has no limit map.
func hasNoLimitMap(text string) bool {
	_, limits, found := strings.Cut(text, "limits")
	return !found || strings.HasPrefix(strings.TrimLeft(limits, `"': `), "[")
}

// keepsOtherLimits is KeepsOthers for a parsed override.
func keepsOtherLimits(top *yaml.Node) bool {
	if keep := field(top, keepOthers); keep != nil {
		return strings.EqualFold(keep.Value, "true")
	}
	limits := field(top, "limits")
	return limits != nil && limits.Kind == yaml.MappingNode
}

// CanonicalStored returns an override as JSON with sorted fields, so that equivalent overrides
// compare equal unless they spell a value differently. For text that it cannot parse, it falls back
// to CompactStored.
func CanonicalStored(text string) string {
	var n yaml.Node
	if len(text) > MaxStoredBytes || yaml.Unmarshal([]byte(unescapeSlashes(text)), &n) != nil ||
		len(n.Content) != 1 || !isAliasFree(n.Content[0]) {
		return CompactStored(text)
	}
	return encodeJSON(toJSONValue(n.Content[0]))
}

// isAliasFree reports whether n contains no aliases, whose expansion could be huge.
func isAliasFree(n *yaml.Node) bool {
	return n.Kind != yaml.AliasNode && !slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return !isAliasFree(c) })
}

// storedText is a parsed override.
type storedText struct {
	tier         string
	isRespelled  bool // the text spells the tier otherwise than the policies
	unlimited    bool
	keep         bool
	explicitKeep bool          // keep_others is present in the text
	isMap        bool          // the limits were a map
	limits       []storedLimit // nil if there are none
}

type storedLimit struct {
	name   string
	fields map[string]any
}

// readStored parses an override that Stored has accepted.
func (p *Policy) readStored(text string) (s storedText) {
	var n yaml.Node
	if yaml.Unmarshal([]byte(unescapeSlashes(text)), &n) != nil || len(n.Content) == 0 {
		return s
	}
	top := n.Content[0]
	if tier := field(top, "tier"); tier != nil {
		s.tier = spelledTier(p.tierNames, tier.Value)
		s.isRespelled = s.tier != tier.Value
	}
	s.unlimited, s.explicitKeep = field(top, "unlimited") != nil, field(top, keepOthers) != nil
	s.keep = (s.tier == "" || s.explicitKeep) && keepsOtherLimits(top)
	if list := field(top, "limits"); list != nil {
		s.isMap = list.Kind == yaml.MappingNode
		r := &reader{Definition: p.definition(), partial: s.keep || s.tier != ""}
		list = r.storedList(list, p)
		for i, name := range p.storedNames(list) {
			fields, _ := toJSONValue(list.Content[i]).(map[string]any)
			s.limits = append(s.limits, storedLimit{name, fields})
		}
	}
	return s
}

// mergeInto applies s to the existing override old, keeping the limits of old that s does not name.
func (s storedText) mergeInto(old storedText) (storedText, error) {
	all := storedText{tier: old.tier, keep: old.keep}
	for _, l := range old.limits {
		switch i := slices.IndexFunc(s.limits, func(own storedLimit) bool { return own.name == l.name }); {
		case i < 0:
			all.limits = append(all.limits, l)
		case s.limits[i].isPartial():
			s.limits[i] = s.limits[i].mergeInto(l)
		default:
			s.keepBillingDay(l)
		}
	}
	for _, l := range s.limits {
		if l.isPartial() && !l.hasAmount() && !old.keep && old.tier == "" && old.omits(Limit{Name: l.name}) {
			return all, fmt.Errorf("limit %s does not apply to the key, so there is nothing to change: "+
				"give it a rate or a quota too", quoted(l.name))
		}
	}
	all.limits = append(all.limits, s.limits...)
	return all, nil
}

// keepBillingDay copies starts and zone from old to the monthly quota that replaces it, unless that
// quota sets them.
func (s storedText) keepBillingDay(old storedLimit) {
	for _, l := range s.limits {
		quota, _ := l.fields["quota"].(string)
		if l.name != old.name || old.fields["starts"] == nil || !isMonthly(quota) {
			continue
		}
		for _, name := range []string{"starts", "zone"} {
			if l.fields[name] == nil && old.fields[name] != nil {
				l.fields[name] = old.fields[name]
			}
		}
	}
}

// omits reports whether s has no limit with l's name.
func (s storedText) omits(l Limit) bool {
	return !slices.ContainsFunc(s.limits, func(own storedLimit) bool { return own.name == l.Name })
}

// text encodes s as JSON. It writes every limit's stored name, except for a single limit that is named
// after the policy, which is the default.
func (s storedText) text(p *Policy) string {
	fields := map[string]any{}
	if s.tier != "" {
		fields["tier"] = s.tier
	}
	if s.keep {
		fields[keepOthers] = true
	}
	limits := make([]any, len(s.limits))
	for i, l := range s.limits {
		if name := p.StoredLimitName(l.name); len(s.limits) > 1 || name != p.StoredName() || l.fields["name"] != nil {
			l.fields["name"] = name
		}
		limits[i] = l.fields
	}
	if s.limits != nil {
		fields["limits"] = limits
	}
	return encodeJSON(fields)
}

func encodeJSON(v any) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		// v holds only maps, slices, strings, numbers and booleans
		panic(fmt.Errorf("encode override as JSON: %w", err))
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// toJSONValue converts a YAML node to a value for encoding/json, preserving the spelling of
// numbers.
func toJSONValue(n *yaml.Node) any {
	switch n.Kind {
	case yaml.MappingNode:
		fields := make(map[string]any, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			fields[n.Content[i].Value] = toJSONValue(n.Content[i+1])
		}
		return fields
	case yaml.SequenceNode:
		all := make([]any, len(n.Content))
		for i, c := range n.Content {
			all[i] = toJSONValue(c)
		}
		return all
	}
	switch tag := n.ShortTag(); {
	case tag == "!!null":
		return nil
	case tag == "!!bool":
		return strings.EqualFold(n.Value, "true")
	case tag == "!!int" && json.Valid([]byte(n.Value)):
		return json.Number(n.Value)
	}
	return n.Value
}
