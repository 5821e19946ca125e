package policy

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// MaxTextBytes is the maximum size of a policy file.
const MaxTextBytes = 1 << 20

// Parse parses a set of policies from YAML. name is the file name to use in messages.
//
// The text is a single document with these fields:
//
//   - version: must be 1.
//   - policies: the policies, by name.
//   - attributes: declares attributes as addresses (ipv4 and ipv6, the prefix lengths) or as secrets
//     (hash: true). See [Attribute].
//   - exempt: a list of conditions for requests that are never limited.
//   - units: the units that limits may count.
//   - prices: the price per million of each unit, by the value of an attribute. Limits of the unit
//     price then count money. A model may also have cache, media, tools, above and service_tiers. See
//     [Prices] and [PriceCard].
//   - tiers: the ranking of tiers, highest first.
//   - llm_proxy: see [AllowedModels] and [LLMProxy].
//   - api_keys: enables the verification of end users' API keys, and may list their hashes. See
//     [APIKeys].
//   - customers: enables customer records. See [Customers].
//
// A policy has these fields, of which key and limits are normally required:
//
//   - key: a list of attribute names, or [].
//   - limits: a list of at least one limit, or a map with one limit per unit, such as
//     {input_tokens: 200k/min, in_flight: 50}. Limits in a map are named after their units, which need
//     not be listed in units. "unlimited: true" replaces limits.
//   - when: a condition that selects requests. It maps attributes to present, absent, a value or a
//     list of values, where "*" matches any text. Its field not excludes requests that match a
//     condition, or any in a list. See [Condition].
//   - on_missing: refuse (the default), deny or skip, for requests with an incomplete key.
//   - tiers, overrides: other limits, or "unlimited: true", by the attribute tier and by key. Here a
//     map changes only the limits that it names. In a list, a limit inherits what it omits, except
//     amounts, from the limit of the same name. A tier may have share and keep_back. See [Plan].
//   - formerly: the name before a rename, also for a limit. See Policy.Formerly.
//   - with, replaces: names of other policies. See Policy.With and Policy.Replaces.
//   - cost: weights for one unit, the estimate for reservations, and "after: true" to charge when a
//     request ends. See [Weights], Policy.Estimate and Policy.CostAfter.
//   - strict: shards, prefetch, wait_replicas and store (exact or approximate). See [Strictness].
//   - max_wait, fair_by, protect: queueing and backend protection. See Policy.MaxWait, [Protection]
//     and [Standing].
//   - block_for: how long a key is banned once it has exceeded a limit. See Policy.BlockFor.
//   - pausable: whether callers may pause a key. See Policy.Pausable.
//   - usage: metering for billing. See [Usage].
//   - redis_keys: a pattern for keys at the Redis listener, or a list of them. See Policy.RedisKeys.
//
// A limit has one of rate, quota and in_flight, and optionally a name, a unit and a when without not:
//
//   - rate: see [ParseRate]. burst defaults to the rate's count. For algorithm and its fields, see
//     bucket.Algorithm.
//   - quota: see [ParseQuota]. It may have a zone, starts and an overage.
//   - in_flight: the maximum number of concurrent requests. See Limit.InFlight.
//
// These fields may be set on a limit, or on a policy as the default for its limits:
//
//   - consistency: leased (the default), direct or strict. See [Consistency].
//   - sample: the percentage of checks that are decided, from 100% (the default) down to 0.1%. It must
//     be within 1% of 1/N for a whole number N, and the same for all limits. See Policy.Sample.
//   - shadow: true to count without denying.
//   - on_unreachable: local (the default), deny (the default if strict) or allow. See [Unreachable].
//   - on_owner_loss: replica (the default), empty or full. See bucket.OwnerLoss.
//   - durable: true to persist usage, as is always done for windows of an hour or more. See
//     bucket.Limit.IsDurable.
//
// Unknown and duplicate fields, anchors, aliases, tags and merge keys are errors. The text may be in
// UTF-16, or wrapped in a Markdown code block: see package yamltext.
//
// Parse accepts every file that a release has stored. Before a node takes a file from an operator, it also
// refuses what has no effect or no clear meaning: see package review.
//
// The error is a *[ParseError] with the line and column of every problem. For invalid YAML it has only
// the first problem, because the rest cannot be parsed.
func Parse(name string, text []byte) (*Set, error) {
	read := func(version readingVersion) (*Set, inheritance, error) {
		r := &reader{file: name, inheritance: inheritance{version: version, hasBudgets: version != reading6}}
		s, err := r.set(text)
		return s, r.inheritance, err
	}
	s, found, err := read(currentReading)
	if heir := found.differsFrom7; heir != nil {
		switch former, _, formerErr := read(reading7); {
		case formerErr == nil && err == nil:
			s.readings = &readings{current: s, former: former}
			former.readings = s.readings
		// A stored file must load, also if its limits are valid only without what they inherit. Package
		// review reports what its lists omit.
		case formerErr == nil:
			return former, nil
		case err == nil:
			s.words = append(s.words, Word{inheritedWord, levelOf(inheritedWord), heir.Line, heir.Column})
			slices.SortStableFunc(s.words, func(a, b Word) int { return a.Line - b.Line })
		}
	}
	if err != nil && found.differsFrom6 {
		if former, _, err := read(reading6); err == nil {
			return former, nil
		}
	}
	return s, err
}

// set reads a whole file.
func (r *reader) set(text []byte) (*Set, error) {
	text, err := yamltext.Plain(text)
	if err != nil {
		r.reportSyntax(err)
	} else if n := r.document(text, "version: 1 and policies, at least policies: {}"); n != nil {
		r.root(n)
		r.usedWords = r.words(n, 0)
		r.err.sort()
		if len(r.err.Problems) > 0 {
			r.explainPitfalls(text)
		}
	}
	if len(r.err.Problems) > 0 {
		return nil, &r.err
	}
	s := &Set{byName: make(map[string]*Policy, len(r.policies)), text: string(text), words: r.usedWords}
	for _, p := range r.policies {
		s.byName[p.Name] = p.named()
	}
	s.compile(r.Definition)
	if text := s.exceptProblem(); text != "" {
		r.errorf(r.exceptKeys, "api_keys: %s", text)
	}
	if text := s.invalidKeysProblem(); text != "" {
		r.errorf(r.invalidKeys, "api_keys: %s", text)
	}
	for i, p := range r.policies {
		if at, text := s.referenceProblem(s.byName[p.Name]); text != "" {
			r.errorf(r.policyNodes[i][at], "policy %s: %s", quoted(p.Name), text)
		}
	}
	if len(r.err.Problems) > 0 {
		r.err.sort()
		return nil, &r.err
	}
	return s, nil
}

// A reader converts the YAML nodes of one document to policies. It records problems and carries on,
// so that all of them are reported at once.
//
// Many methods take a parameter where, which is the prefix of their messages, such as `policy
// "api": `.
type reader struct {
	Definition
	file          string
	policies      []*Policy
	policyNodes   []map[fieldRef]*yaml.Node // the position of each policy's fields
	implicitUnits []string                  // units that appear only in limit maps or prices
	newWords      map[*yaml.Node]Word       // those that language lists
	usedWords     []Word                    // newWords in source order
	maxWait       time.Duration             // of the policy being read
	invalidKeys   *yaml.Node                // the value of api_keys.invalid
	exceptKeys    *yaml.Node                // the value of api_keys.except
	inheritance   inheritance
	err           ParseError

	// For stored overrides.
	partial bool // do not complete the entries of a limit map
	purpose purpose
}

// errorf records a problem at n's position.
func (r *reader) errorf(n *yaml.Node, format string, args ...any) {
	r.errorAt(n.Line, n.Column, format, args...)
}

func (r *reader) errorAt(line, column int, format string, args ...any) {
	r.err.Problems = append(r.err.Problems, Problem{r.file, line, column, fmt.Sprintf(format, args...)})
}

// document parses text as a single YAML document, or returns nil after an error. want describes the
// expected content.
func (r *reader) document(text []byte, want string) *yaml.Node {
	if len(text) > MaxTextBytes {
		r.errorAt(1, 1, "the file has %d bytes, want at most %d", len(text), MaxTextBytes)
		return nil
	}
	documents, err := yamltext.Documents(text)
	if err != nil {
		r.reportSyntax(err)
		return nil
	}
	if len(documents) == 0 || isNull(documents[0].Content[0]) {
		r.errorAt(1, 1, "the document is empty: want %s", want)
		return nil
	}
	if len(documents) > 1 {
		r.errorf(documents[1], "a second YAML document starts here: want only one")
	}
	r.rejectIndirection(documents[0].Content[0])
	return documents[0].Content[0]
}

// reportSyntax records an encoding or YAML syntax error.
func (r *reader) reportSyntax(err error) {
	if e, ok := errors.AsType[*yamltext.Error](err); ok {
		r.errorAt(e.Line, e.Column, "%s", e.Text)
	} else {
		r.errorAt(1, 1, "%v", err)
	}
}

// explainPitfalls replaces the problems on a line with their likely cause, if the line has a YAML
// pitfall such as typographic quotes. If the pitfall also changes the meaning of later lines, it
// becomes the only problem.
func (r *reader) explainPitfalls(text []byte) {
	slips := yamltext.Slips(text)
	for i, p := range r.err.Problems {
		switch slip := slips[p.Line]; {
		case slip == nil:
		case slip.Misleads:
			r.err.Problems = []Problem{{r.file, slip.Line, slip.Column, slip.Text}}
			return
		default:
			r.err.Problems[i].Column, r.err.Problems[i].Text = slip.Column, slip.Text
		}
	}
	r.err.Problems = slices.Compact(r.err.Problems)
}

// rejectIndirection reports aliases, anchors and tags, which make a value differ from what is
// written.
func (r *reader) rejectIndirection(n *yaml.Node) {
	switch {
	case n.Kind == yaml.AliasNode:
		r.errorf(n, "aliases (*%s) are not supported: repeat the value", n.Value)
		return // the target is checked where it is defined
	case n.Anchor != "":
		r.errorf(n, "anchors (&%s) are not supported: repeat the value where it is needed", n.Anchor)
	case n.Style&yaml.TaggedStyle != 0:
		r.errorf(n, "tags (%s) are not supported: remove the tag", n.Tag)
	}
	for _, c := range n.Content {
		r.rejectIndirection(c)
	}
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// A grammar lists the fields that a mapping may have, in the order in which messages suggest them.
// Each field must also be in the language table.
type grammar struct {
	name   string // the mapping's name in the language table
	fields []string
}

var (
	topGrammar = grammar{
		name: "file",
		fields: []string{
			"version", "attributes", "api_keys", "customers", "units", "prices", "exempt", "tiers", "policies", "llm_proxy",
			"discard",
		},
	}
	policyGrammar = grammar{
		name: "policy",
		fields: []string{
			"when", "key", "on_missing", "limits", "unlimited", "tiers", "overrides", "with", "replaces", "cost",
			"shadow", "consistency", "sample", "on_unreachable", "on_owner_loss", "durable", "strict", "usage",
			"max_wait", "fair_by", "protect", "redis_keys", "block_for", "pausable", "formerly",
		},
	}
	limitGrammar = grammar{
		name: "limit",
		fields: []string{
			"name", "unit", "rate", "burst", "quota", "zone", "starts", "overage", "notify", "in_flight", "algorithm",
			"max_wait", "max_queue", "when", "shadow", "consistency", "sample", "on_unreachable", "on_owner_loss",
			"durable", "credits", "notify_below", "formerly",
		},
	}
	planGrammar      = grammar{name: "plan", fields: []string{"limits", "unlimited", "share", "keep_back"}}
	attributeGrammar = grammar{name: "attribute", fields: []string{"ipv4", "ipv6", "hash"}}
)

// mapping holds the values of a YAML mapping's known fields, by name.
type mapping struct {
	node   *yaml.Node
	values map[string]*yaml.Node
	// suggested holds the quoted names that were suggested for misspelled fields. These fields are
	// not also reported as missing.
	suggested []string
}

// mapping reads the fields of a mapping, and reports unknown and duplicate ones. It returns nil if
// n is not a mapping.
func (r *reader) mapping(n *yaml.Node, where string, g grammar) *mapping {
	if !r.expect(n, yaml.MappingNode, where, "fields: "+strings.Join(g.fields, ", ")) {
		return nil
	}
	m := &mapping{node: n, values: map[string]*yaml.Node{}}
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if !r.expectName(name, where) {
			continue
		}
		if line := lines[name.Value]; line > 0 {
			r.errorf(name, "%sfield %s appears twice, first at line %d: remove one", where, quoted(name.Value), line)
			continue
		}
		lines[name.Value] = name.Line
		if slices.Contains(g.fields, name.Value) {
			m.values[name.Value] = value
			r.recordWord(name, g.name+"."+name.Value, name.Value)
			continue
		}
		near := nearest(name.Value, g.fields)
		first, rest, two := strings.Cut(name.Value, " ")
		switch {
		case two && isNull(value) && slices.Contains(g.fields, first):
			r.errorf(name, "%smissing colon after %s: write %s: %s", where, first, first, shortened(rest))
			near = []string{strconv.Quote(first)}
		case len(near) > 0:
			r.errorf(name, "%sunknown field %s: did you mean %s?", where, quoted(name.Value), strings.Join(near, " or "))
		default:
			r.errorf(name, "%sunknown field %s: want %s", where, quoted(name.Value), listed(g.fields))
		}
		m.suggested = append(m.suggested, near...)
	}
	return m
}

// required returns a field's value, or reports it as missing and returns nil. want describes a
// valid value.
func (r *reader) required(m *mapping, where, field, want string) *yaml.Node {
	v := m.values[field]
	if v == nil && !slices.Contains(m.suggested, strconv.Quote(field)) {
		r.errorf(m.node, "%sfield %q is missing: want %s", where, field, want)
	}
	return v
}

// expect reports whether n is a non-null node of the given kind, and records an error if not. want
// describes a valid value.
func (r *reader) expect(n *yaml.Node, kind yaml.Kind, where, want string) bool {
	switch {
	case n.Kind == kind && !isNull(n):
		return true
	case n.Kind == yaml.AliasNode: // already reported by rejectIndirection
	case isNull(n):
		r.errorf(n, "%sno value: want %s", where, want)
	default:
		r.errorf(n, "%sfound %s: want %s", where, nodeKindNames[n.Kind], want)
	}
	return false
}

var nodeKindNames = map[yaml.Kind]string{
	yaml.MappingNode:  "a mapping",
	yaml.SequenceNode: "a list",
	yaml.ScalarNode:   "a single value",
}

// expectName reports whether n is a YAML string, and records an error if not.
func (r *reader) expectName(n *yaml.Node, where string) bool {
	if n.ShortTag() == "!!merge" {
		r.errorf(n, "%smerge keys (<<) are not supported: repeat the fields", where)
		return false
	}
	if !r.expect(n, yaml.ScalarNode, where, "a name") {
		return false
	}
	if n.ShortTag() != "!!str" {
		r.errorf(n, "%s%s is not a string: put it in quotes to use it as a name", where, quoted(n.Value))
		return false
	}
	return true
}
