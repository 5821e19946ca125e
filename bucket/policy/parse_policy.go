package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// root reads the top-level mapping of a policy file.
func (r *reader) root(n *yaml.Node) {
	if v := field(n, "policies"); v != nil && r.reportOutdented(n, v, func(name string, value *yaml.Node) bool {
		return value.Kind == yaml.MappingNode && !slices.Contains(topGrammar.fields, name)
	}) > 0 {
		return
	}
	m := r.mapping(n, "", topGrammar)
	if m == nil {
		return
	}
	if v := r.required(m, "", "version", "version: 1"); v != nil && r.expect(v, yaml.ScalarNode, "version: ", "1") {
		if v.Value != "1" || v.ShortTag() != "!!int" {
			r.errorf(v, "version %s is not supported: want the number 1", quoted(v.Value))
		}
	}
	if v := m.values["attributes"]; v != nil {
		r.attributes(v)
	}
	if v, ok := m.values["api_keys"]; ok {
		r.apiKeys(v)
	}
	if v, ok := m.values["customers"]; ok {
		r.customers(v)
	}
	if v := m.values["units"]; v != nil {
		r.readUnits(v)
	}
	if v, ok := m.values["prices"]; ok {
		r.prices(v)
	}
	if v := m.values["exempt"]; v != nil {
		r.exempt(v)
	}
	if v := m.values["tiers"]; v != nil {
		r.tierOrder(v)
	}
	if v := m.values["discard"]; v != nil {
		r.discard(v)
	}
	var pause *yaml.Node
	r.LLMProxy = LLMProxy{RefuseUnknownIDs: true, RefuseUnpriced: r.Prices != nil}
	if v := m.values["llm_proxy"]; v != nil {
		pause = r.llmProxy(v)
	}
	const wantPolicies = "policies by name, such as {api: {key: [user], limits: [{rate: 10/min}]}}"
	v := r.required(m, "", "policies", wantPolicies)
	if v == nil || !r.expect(v, yaml.MappingNode, "policies: ", wantPolicies) {
		return
	}
	r.collectMapUnits(v)
	lines := map[string]int{}
	for i := 0; i+1 < len(v.Content); i += 2 {
		name := v.Content[i]
		if !r.expectName(name, "policies: ") {
			continue
		}
		if line := lines[name.Value]; line > 0 {
			r.errorf(name, "policy %s is defined twice, first at line %d: rename one", quoted(name.Value), line)
		} else {
			lines[name.Value] = name.Line
		}
		if fields := r.reportOutdented(v, v.Content[i+1], func(name string, value *yaml.Node) bool {
			return value.Kind != yaml.MappingNode && slices.Contains(policyGrammar.fields, name)
		}); fields > 0 {
			i += 2 * fields
			continue
		}
		r.policy(name, v.Content[i+1])
	}
	r.pausedPolicy(pause)
}

// reportOutdented reports an error if value is empty because its fields were not indented, and so
// became its siblings in mapping. It returns the number of such fields. belongs reports whether a
// field can only be a child of value.
func (r *reader) reportOutdented(mapping, value *yaml.Node, belongs func(name string, value *yaml.Node) bool) (fields int) {
	if !isNull(value) || value.Value != "" {
		return 0
	}
	at := slices.Index(mapping.Content, value)
	for i := at + 1; i+1 < len(mapping.Content) && belongs(mapping.Content[i].Value, mapping.Content[i+1]); i += 2 {
		fields++
	}
	if fields > 0 {
		name, first := mapping.Content[at-1], mapping.Content[at+1]
		r.errorf(first, "%s must be indented under %s: indent it, and the lines that go with it, by two more spaces",
			quoted(first.Value), quoted(name.Value))
	}
	return fields
}

// policy reads one policy, and adds it to r.policies if it is valid.
func (r *reader) policy(name, n *yaml.Node) {
	where := fmt.Sprintf("policy %s: ", quoted(name.Value))
	before := len(r.err.Problems)
	m := r.mapping(n, where, policyGrammar)
	if m == nil {
		return
	}
	p := &Policy{Name: name.Value, priced: r.Prices != nil}
	p.Formerly = r.formerly(m, where)
	nodes := map[fieldRef]*yaml.Node{{"name", -1}: name}
	const wantKey = "the attributes that form the key, such as [user], or [] for one bucket for all"
	if v := r.required(m, where, "key", wantKey); v != nil {
		r.key(v, where, p, nodes)
	}
	if v := m.values["cost"]; v != nil {
		nodes[fieldRef{"cost", -1}] = v
		r.cost(v, where+"cost: ", p)
	}
	if v := m.values["with"]; v != nil {
		p.With = r.policyNames(v, where, "with", "ceiling", nodes)
	}
	if v := m.values["replaces"]; v != nil {
		p.Replaces = r.policyNames(v, where, "replaces", "everybody", nodes)
	}
	if v := m.values["when"]; v != nil {
		p.When, p.Not = r.when(v, where+"when: ", true)
	}
	if v := m.values["on_missing"]; v != nil {
		p.OnMissing = OnMissing(r.enum(v, where, "on_missing", onMissings))
	}
	if v := m.values["strict"]; v != nil {
		p.Strict = r.strictness(v, where+"strict: ")
	}
	if v := m.values["usage"]; v != nil {
		nodes[fieldRef{"usage", -1}] = v
		p.Usage = r.usage(v, where+"usage: ")
	}
	if v := m.values["redis_keys"]; v != nil {
		p.RedisKeys = r.redisKeys(v, where, nodes)
	}
	if v := m.values["block_for"]; v != nil {
		p.BlockFor = r.blockFor(v, where, nodes)
	}
	if v := m.values["pausable"]; v != nil {
		nodes[fieldRef{"pausable", -1}] = v
		p.Pausable = r.boolean(v, where+"pausable: ")
	}
	defaults := r.behaviour(m, where, behaviour{})
	r.queueSettings(m, where, p, nodes, defaults)
	r.inheritance.overages = map[quotaID]*yaml.Node{}
	r.plan(m, where, p, nodes, defaults)
	ownLimits := namedLimits(p.Name, p.Limits)
	p.Tiers = r.plans(m.values["tiers"], where, "tier", p, defaults, ownLimits)
	p.Overrides = r.plans(m.values["overrides"], where, "override", p, defaults, ownLimits, limitsOf(p.Name, p.Tiers))
	r.reportDefects(p.defects(), where, nodes)
	if problem := p.overridesProblem(r.Attributes); problem != "" {
		r.errorf(m.values["overrides"], "%s%s", where, problem)
	}
	if problem := p.named().unionProblem(); problem != "" {
		r.errorf(name, "%s%s", where, problem)
	}
	if len(r.err.Problems) == before {
		for _, problem := range p.strictProblems() {
			r.errorf(m.values["strict"], "%s%s", where, problem)
		}
	}
	// An invalid consistency is read as leased, which would cause a follow-up error here.
	if problem := p.mixedStrictProblem(); problem != "" && len(r.err.Problems) == before {
		r.errorf(name, "%s%s", where, problem)
	}
	if len(r.err.Problems) == before {
		r.policies, r.policyNodes = append(r.policies, p), append(r.policyNodes, nodes)
	}
}

// reportDefects records each defect at the position of its field. It skips fields that are not in
// nodes: those could not be read, and have already been reported.
func (r *reader) reportDefects(ds []defect, where string, nodes map[fieldRef]*yaml.Node) {
	for _, d := range ds {
		if n := nodes[fieldRef{d.field, d.index}]; n != nil {
			r.errorf(n, "%s%s", where, d.message)
		}
	}
}

// policyNames reads a list of names of other policies.
func (r *reader) policyNames(n *yaml.Node, where, field, example string, nodes map[fieldRef]*yaml.Node) (names []string) {
	if where += field + ": "; !r.expect(n, yaml.SequenceNode, where, "a list of policies, such as ["+example+"]") {
		return nil
	}
	for _, name := range n.Content {
		if r.expectName(name, where) {
			nodes[fieldRef{field, len(names)}] = name
			names = append(names, name.Value)
		}
	}
	return names
}

// A fieldRef identifies a policy's field, or one element of it. index is -1 for the whole field.
type fieldRef struct {
	field string
	index int
}

func (r *reader) key(n *yaml.Node, where string, p *Policy, nodes map[fieldRef]*yaml.Node) {
	if n.Kind == yaml.ScalarNode && !isNull(n) {
		r.errorf(n, "%skey: want a list: write [%s]", where, shortened(n.Value))
		return
	}
	if !r.expect(n, yaml.SequenceNode, where+"key: ", "a list of attributes, such as [user], or []") {
		return
	}
	nodes[fieldRef{"key", -1}] = n
	for _, attribute := range n.Content {
		if r.expectName(attribute, where+"key: ") {
			nodes[fieldRef{"key", len(p.Key)}] = attribute
			p.Key = append(p.Key, attribute.Value)
		}
	}
}

// plan reads the fields limits and unlimited into a policy or variant, and reports whether the
// limits are a map. layers holds the limits that a map may change, and from which a list inherits.
func (r *reader) plan(m *mapping, where string, p *Policy, nodes map[fieldRef]*yaml.Node, defaults behaviour,
	layers ...[]Limit) (isMap bool) {
	if v := m.values["unlimited"]; v != nil {
		p.Unlimited = r.boolean(v, where+"unlimited: ")
		p.writtenAsShadow = defaults.shadow
	}
	const want = "a list of limits, such as [{rate: 10/min}]"
	v := m.values["limits"]
	if v == nil && !p.Unlimited && !m.needsNoLimits(p) {
		v = r.required(m, where, "limits", want)
	}
	switch {
	case v == nil:
	case v.Kind == yaml.MappingNode && len(v.Content) == 0:
		r.errorf(v, "%slimits: empty, %s", where, wantLimitMap)
	case v.Kind == yaml.MappingNode:
		r.limits(v, where, p, nodes, defaults, layers...)
		return true
	case r.expect(v, yaml.SequenceNode, where+"limits: ", want):
		r.limits(v, where, p, nodes, defaults, layers...)
	}
	return false
}

// plans reads a policy's tiers or overrides. kind is "tier" or "override". layers holds the limits
// that they may change.
func (r *reader) plans(n *yaml.Node, where, kind string, p *Policy, defaults behaviour, layers ...[]Limit) map[string]Plan {
	want := "limits by " + kind + ", such as {free: {limits: [{rate: 5/s}]}}"
	if n == nil || !r.expect(n, yaml.MappingNode, where+kind+"s: ", want) {
		return nil
	}
	all := make(map[string]Plan)
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		value := n.Content[i]
		if !r.expect(value, yaml.ScalarNode, where+kind+"s: ", "a value") {
			continue
		}
		if value.Value == "" {
			r.errorf(value, `%s%ss: "" never matches, because an empty attribute counts as absent: want a value`,
				where, kind)
		}
		planWhere := fmt.Sprintf("%s%s %s: ", where, kind, quoted(value.Value))
		if line := lines[value.Value]; line > 0 {
			r.errorf(value, "%sappears twice, first at line %d: remove one", planWhere, line)
			continue
		}
		lines[value.Value] = value.Line
		m := r.mapping(n.Content[i+1], planWhere, planGrammar)
		if m == nil {
			continue
		}
		v := p.withPlan(Plan{})
		nodes := map[fieldRef]*yaml.Node{}
		plan := Plan{KeepOthers: r.plan(m, planWhere, v, nodes, defaults, layers...)}
		plan.Limits, plan.Unlimited = v.Limits, v.Unlimited
		r.standing(m, planWhere, kind, value, p, &plan)
		if plan.KeepOthers {
			v, nodes = p.patchedVariant(plan, nodes)
			if kind == "override" && len(r.err.Problems) == 0 {
				plan.byTier = r.layerOverTiers(m.values["limits"], p, plan.Limits, layers)
			}
		}
		r.reportDefects(v.planDefects(), planWhere, nodes)
		all[value.Value] = plan
	}
	return all
}

// patchedVariant returns the variant for a plan with KeepOthers, and translates the positions of
// the plan's limits to positions of the variant's limits. If the policy's own limits are invalid it
// returns no positions, so that their errors are not repeated.
func (p *Policy) patchedVariant(plan Plan, planNodes map[fieldRef]*yaml.Node) (v *Policy, nodes map[fieldRef]*yaml.Node) {
	v, nodes = p.withPlan(plan), map[fieldRef]*yaml.Node{}
	if len(p.limitDefects()) > 0 {
		return v, nodes
	}
	whole := planNodes[fieldRef{"limits", -1}]
	nodes[fieldRef{"limits", -1}] = whole
	names := namesOf(namedLimits(p.Name, plan.Limits))
	for i, l := range v.Limits {
		nodes[fieldRef{"limits", i}] = whole
		if change := slices.Index(names, l.Name); change >= 0 {
			nodes[fieldRef{"limits", i}] = planNodes[fieldRef{"limits", change}]
		}
	}
	return v, nodes
}

// limits reads p's limits from a list or a map. layers is as for plan. defaults
// holds the policy's settings.
func (r *reader) limits(n *yaml.Node, where string, p *Policy, nodes map[fieldRef]*yaml.Node, defaults behaviour,
	layers ...[]Limit) {
	nodes[fieldRef{"limits", -1}] = n
	bases := make([]*Limit, len(n.Content))
	isMap := n.Kind == yaml.MappingNode
	if isMap {
		n, bases = r.expandMap(n, where+"limits: ", layers...)
	}
	var perLimit []behaviour
	names := listNames(p.Name, n)
	for i, node := range n.Content {
		limitWhere := fmt.Sprintf("%slimit %d: ", where, i+1)
		if isMap && node != nil {
			limitWhere = fmt.Sprintf("%slimit %s: ", where, quoted(field(node, "name").Value))
		}
		var namesake *Limit
		if !isMap && node.Kind == yaml.MappingNode {
			namesake = namesakeOf(node, names[i], layers)
		}
		var l Limit
		var b behaviour
		var ok bool
		if namesake != nil {
			l, b, ok = r.heir(node, limitWhere, defaults, namesake, isPaired(node, n, namesake, layers))
		} else {
			l, b, ok = r.limit(node, limitWhere, defaults, bases[i])
		}
		if ok {
			nodes[fieldRef{"limits", i}] = node
			r.inheritance.noteOverage(names[i], &l, node)
		} else {
			l.Limit = bucket.Limit{Count: int64(-1 - i)} // a placeholder that duplicates no other limit
		}
		p.Limits, perLimit = append(p.Limits, l), append(perLimit, b)
	}
	r.setSample(where, p, nodes, defaults, perLimit)
}

// limit reads one limit and its settings. ok is false after an error. n is nil if an error has
// already been reported for it. base is the limit being replaced, or nil; its unit, condition and
// settings are the defaults.
func (r *reader) limit(n *yaml.Node, where string, defaults behaviour, base *Limit) (l Limit, b behaviour, ok bool) {
	before := len(r.err.Problems)
	var m *mapping
	if n != nil {
		m = r.mapping(n, where, limitGrammar)
	}
	if m == nil {
		return l, behaviour{sample: invalidSample}, false
	}
	if base != nil {
		l.Unit = base.Unit
		l.When = base.When
		defaults = defaults.inherit(base)
	}
	if v := m.values["name"]; v != nil && r.expectName(v, where+"name: ") {
		if l.Name = v.Value; l.Name == "" {
			r.errorf(v, "%sname is empty: write a name, or remove the field", where)
		}
	}
	l.Formerly = r.formerly(m, where)
	if v := m.values["unit"]; v != nil && r.expectName(v, where+"unit: ") {
		l.Unit = r.unit(v, where)
	}
	if v := m.values["when"]; v != nil {
		l.When, _ = r.when(v, where+"when: ", false)
	}
	b = r.behaviour(m, where, defaults)
	if hasCredits := m.values[creditsField] != nil; base != nil && (base.Credits || hasCredits) {
		r.errorf(n, "%s%s", where, creditsAreFixed)
	} else if hasCredits || m.values[notifyBelowField] != nil {
		r.credits(m, where, &l, &b)
	} else if m.values[inFlightField] != nil {
		r.inFlight(m, where, &l, &b)
	} else {
		l.Limit, l.InFlight = r.bucketLimit(m, where, r.parserFor(l.Unit)), false
		if v := m.values["starts"]; v != nil && len(r.err.Problems) == before {
			r.starts(v, where, &l)
		} else if base != nil && l.Calendar == bucket.Month { // changing the quota keeps the billing day
			l.Starts, l.StartsBy = base.Starts, base.StartsBy
		}
		if len(r.err.Problems) == before {
			r.thresholds(m.values[notifyField], where, &l, base)
		}
	}
	if b.consistency == Strict && !b.hasUnreachable { // local shares know nothing of the usage in Redis
		b.onUnreachable = UnreachableDeny
	}
	l.Consistency = b.consistency
	l.OnUnreachable = b.onUnreachable
	l.OwnerLoss = b.onOwnerLoss
	l.Shadow = b.shadow
	l.Durable = b.durable
	return l, b, len(r.err.Problems) == before
}

// reportNumber records the error of a rate or count at the column of the offending character.
func (r *reader) reportNumber(n *yaml.Node, where string, err error) {
	column := n.Column
	var bad *numberError
	if errors.As(err, &bad) && n.Style == 0 {
		column += bad.at - 1
	}
	r.errorAt(n.Line, column, "%s%v", where, err)
}

// shortened returns untrusted text for a message: unchanged if it is short and needs no escapes, or
// else quoted.
func shortened(text string) string {
	if q := quoted(text); len(q) != len(text)+2 {
		return q
	}
	return text
}

// behaviour holds the settings for deciding checks, which a limit sets itself or inherits from its
// policy.
type behaviour struct {
	consistency   Consistency
	onUnreachable Unreachable
	onOwnerLoss   bucket.OwnerLoss
	shadow        bool
	durable       bool
	sample        int        // decide one check in this many; 0 if unset, or invalidSample
	sampleNode    *yaml.Node // the node that set sample, or nil

	hasConsistency, hasUnreachable, hasDurable bool // the file sets the field
}

var ownerLosses = []string{bucket.LossReplica.String(), bucket.LossEmpty.String(), bucket.LossFull.String()}

// invalidSample stands for a sample that could not be parsed and has already been reported.
const invalidSample = -1

// behaviour reads the settings of a policy or limit. Fields that m omits keep their value from
// defaults.
func (r *reader) behaviour(m *mapping, where string, defaults behaviour) behaviour {
	b := defaults
	if v := m.values["consistency"]; v != nil {
		b.consistency = Consistency(r.enum(v, where, "consistency", consistencies))
		b.hasConsistency = true
	}
	if v := m.values["on_unreachable"]; v != nil {
		b.onUnreachable = Unreachable(r.enum(v, where, "on_unreachable", unreachables))
		b.hasUnreachable = true
	}
	if v := m.values["on_owner_loss"]; v != nil {
		b.onOwnerLoss = bucket.OwnerLoss(r.enum(v, where, "on_owner_loss", ownerLosses))
	}
	if v := m.values["shadow"]; v != nil {
		b.shadow = r.boolean(v, where+"shadow: ")
	}
	if v := m.values["durable"]; v != nil {
		b.durable = r.boolean(v, where+"durable: ")
		b.hasDurable = true
	}
	if v := m.values["sample"]; v != nil {
		b.sample, b.sampleNode = r.sample(v, where), v
	}
	return b
}

// enum reads a field whose value is one of words, and returns its index. After an error it returns
// 0, the default, which causes no follow-up errors.
func (r *reader) enum(n *yaml.Node, where, field string, words []string) int {
	if !r.expect(n, yaml.ScalarNode, where+field+": ", listed(words)) {
		return 0
	}
	if i := slices.Index(words, n.Value); i >= 0 {
		r.recordWord(n, field+": "+n.Value, field+": "+n.Value)
		return i
	}
	near := nearest(n.Value, words)
	switch {
	case len(near) > 0:
		r.errorf(n, "%sunknown %s %s: did you mean %s?", where, field, quoted(n.Value), strings.Join(near, " or "))
	default:
		r.errorf(n, "%sunknown %s %s: want %s", where, field, quoted(n.Value), listed(words))
	}
	return 0
}

// boolean reads true or false.
func (r *reader) boolean(n *yaml.Node, where string) bool {
	if !r.expect(n, yaml.ScalarNode, where, "true or false") {
		return false
	}
	if n.ShortTag() != "!!bool" {
		r.errorf(n, "%s%s, want true or false", where, quoted(n.Value))
	}
	return strings.EqualFold(n.Value, "true") // YAML also allows True and TRUE
}

// sample reads a percentage of checks and returns n for "one in n", or invalidSample.
func (r *reader) sample(n *yaml.Node, where string) int {
	if !r.expect(n, yaml.ScalarNode, where+"sample: ", "a percentage of the checks, such as 10%") {
		return invalidSample
	}
	oneIn, want := parseSample(n.Value)
	if want != "" {
		r.errorf(n, "%ssample %s: %s", where, quoted(n.Value), want)
		return invalidSample
	}
	return oneIn
}

// setSample sets p.Sample to the sample that all limits share, and reports an error if they differ.
// defaults holds the policy's own settings.
func (r *reader) setSample(where string, p *Policy, nodes map[fieldRef]*yaml.Node, defaults behaviour,
	perLimit []behaviour) {
	first := -1
	for i, b := range perLimit {
		switch {
		case b.sample == invalidSample:
		case first < 0:
			first = i
		case max(b.sample, 1) != max(perLimit[first].sample, 1):
			at := b.sampleNode
			if at == defaults.sampleNode { // this limit inherited its sample, so blame the other one
				at = perLimit[first].sampleNode
			}
			r.errorf(at, "%ssample is %s for limit %d but %s for limit %d: all limits of a policy are decided together, "+
				"so set it once, on the policy", where, formatSample(max(perLimit[first].sample, 1)), first+1,
				formatSample(max(b.sample, 1)), i+1)
			return
		}
	}
	if first >= 0 {
		p.Sample = perLimit[first].sample
		nodes[fieldRef{"sample", -1}] = perLimit[first].sampleNode
	}
}
