package review

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Loss is an edit that detaches usage, overrides, balances, tiers or billing.
type Loss struct {
	// Problem has the position in the new file, the consequence and the remedy.
	policy.Problem
	Kind LossKind
	// Policy and Name identify the policy, and its limit, tier or override, in the old file. Both may be
	// empty. For a loss of bans, Name is "block_for".
	Policy, Name string
	// Tier is set if only the keys with that tier lose the limit.
	Tier string
}

// Discard returns the entry of a file's "discard" that accepts the loss, or "" if none does.
func (l Loss) Discard() string {
	switch {
	case l.Kind == CustomersChanged:
		return "customers"
	case l.Kind == accessEnded && l.Policy == "":
		return "api_keys"
	case l.Kind == eventsRenamed:
		return ""
	case l.Kind == TierRenamed:
		return l.Name
	case l.Name != "":
		return l.Policy + "/" + l.Name
	}
	return l.Policy
}

// IsCertain reports whether a guarded loss is refused whatever the keys have.
func (l Loss) IsCertain() bool { return l.Kind == accessEnded || l.Kind == eventsRenamed }

// Guarded returns the losses for which a node refuses an edit, if a key has that state. It omits what the
// edit adds to "discard", and plain removals. isWritten is false if after is not an edit of before, but
// takes its place, as in a withdrawal. Then no removal is plain.
func Guarded(name string, before, after *policy.Set, isWritten bool) []Loss {
	isAdded := func(name string) bool { return after.Discards(name) && !before.Discards(name) }
	return slices.DeleteFunc(compare(name, before, after, isWritten).losses, func(l Loss) bool {
		return l.Kind == OtherLoss || l.Discard() != "" && (isAdded(l.Discard()) || isAdded(l.Policy))
	})
}

// A LossKind tells which stored state a Loss affects.
type LossKind uint8

const (
	// OtherLoss is a plain removal, or a change of conditions, billing or authentication.
	OtherLoss LossKind = iota
	// LimitMoved is a limit whose name has passed to another, because unnamed limits are named by position.
	LimitMoved
	// LimitChanged is any other limit that is detached, a change of its unit, or lowered credits.
	LimitChanged
	// KeysChanged is a change of a policy's name, key or store.
	KeysChanged
	// TierRenamed is a tier that has given way to a new one.
	TierRenamed
	// CustomersChanged is a change of the attribute that selects customer records.
	CustomersChanged
	accessEnded   // billing or required API keys end, and nobody has written that
	eventsRenamed // usage events get a type that nobody has written
)

// Changes returns what replacing the policies before with after would detach, in source order. It
// returns nothing for harmless edits, such as new amounts, prices, policies or tiers. name is the
// file name of after, for messages. Either set may be nil.
//
// A condition that may take requests away from a billed or durable policy is a loss too, unless it is
// plainly the same or wider in any spelling: a changed "when", a wider "exempt" or "not", or a policy
// that replaces it for more requests.
func Changes(name string, before, after *policy.Set) []Loss {
	return compare(name, before, after, true).losses
}

func compare(name string, before, after *policy.Set, isWritten bool) *comparison {
	c := &comparison{
		file: name, before: sourceOf(before, before.Text()), after: sourceOf(after, after.Text()),
		seen: map[policy.Problem]int{}, lostTiers: map[string]bool{}, isWritten: isWritten,
	}
	oldNames, newNames := before.Names(), after.Names()
	for _, name := range newNames {
		q := c.after.find(name)
		p := before.Successor(q)
		c.compareReplaces(p, q)
		c.compareEvents(p, q)
		c.findAdded(p, q)
	}
	for _, name := range oldNames {
		p := c.before.find(name)
		q := after.Successor(p)
		if q == nil {
			c.reportVanished(p)
			continue
		}
		c.compareKeys(p, q)
		c.comparePlans(p, q)
		c.compareBilling(p, q)
		c.compareScopes(p, q)
		c.compareExemptions(p)
		c.noteWeights(p, q)
	}
	if len(oldNames) > 0 && len(newNames) > 0 {
		c.compareUnits(c.before.find(oldNames[0]), c.after.find(newNames[0]))
		c.compareTiers()
	}
	c.compareAPIKeys()
	c.compareCustomers()
	c.notePrices()
	slices.SortStableFunc(c.sideEffects, inSourceOrder)
	slices.SortStableFunc(c.losses, func(a, b Loss) int { return inSourceOrder(a.Problem, b.Problem) })
	return c
}

// A comparison holds the state of one call to compare. In its methods, p is a policy of before, and q
// the same policy of after.
type comparison struct {
	file          string
	before, after *source
	isWritten     bool // see Guarded
	addsLimit     bool // the edit adds a limit, or gives one another key
	addsProtected bool // that limit is protected
	lostTiers     map[string]bool
	seen          map[policy.Problem]int // indexes in losses
	losses        []Loss
	sideEffects   []policy.Problem
}

// unlessPlain returns kind, or OtherLoss for a plain removal: one that somebody has written, and that
// cannot be half of a rename or a move.
func (c *comparison) unlessPlain(kind LossKind, mayBeMove bool) LossKind {
	if c.isWritten && !mayBeMove {
		return OtherLoss
	}
	return kind
}

// reportf completes l with the position of path in the new file, and adds it once.
func (c *comparison) reportf(l Loss, path []string, format string, args ...any) {
	at := c.after.doc().find(path...)
	l.Problem = policy.Problem{File: c.file, Line: at.Line, Column: at.Column, Text: fmt.Sprintf(format, args...)}
	if l.Policy != "" {
		l.Text = fmt.Sprintf("policy %q: %s", l.Policy, l.Text)
	}
	i, isRepeated := c.seen[l.Problem]
	if !isRepeated {
		c.seen[l.Problem] = len(c.losses)
		c.losses = append(c.losses, l)
	} else if c.losses[i].Tier != l.Tier {
		c.losses[i].Tier = ""
	}
}

func keyText(p *policy.Policy) string { return "[" + strings.Join(p.Key, ", ") + "]" }

// stateOf lists what is stored under the keys of p.
func stateOf(p *policy.Policy) (all []string) {
	if hasLimit(p, isProtected) {
		all = append(all, "usage")
	}
	if p.CreditLimit() >= 0 {
		all = append(all, "balances")
	}
	if hasLimit(p, isEnforced) && !hasLimit(p, isStrict) {
		all = append(all, "overrides")
	}
	if p.BlockFor > 0 {
		all = append(all, "bans")
	}
	return all
}

// enumerate joins words, as in "a, b and c".
func enumerate(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}

func (c *comparison) reportVanished(p *policy.Policy) {
	state := stateOf(p)
	if p.Usage != nil {
		c.reportUnbilled(p, []string{"policies"})
	}
	if len(state) == 0 {
		return
	}
	// Without protected limits, p has only overrides, which any new limit could have been meant to keep.
	mayBeMove := p.CreditLimit() >= 0 || c.addsProtected || c.addsLimit && !hasLimit(p, isProtected)
	c.reportf(Loss{Kind: c.unlessPlain(KeysChanged, mayBeMove), Policy: p.Name}, []string{"policies"},
		"the policy is removed, which detaches its %s: restore it, or if it is renamed, write formerly: %s in it",
		enumerate(state), yamlName(p.StoredName()))
}

func (c *comparison) reportUnbilled(p *policy.Policy, path []string) {
	c.reportf(Loss{Kind: c.unlessPlain(accessEnded, false), Policy: p.Name}, path,
		`its requests are no longer billed: unless that is intended, restore "usage"`)
}

// compareEvents reports each billed policy whose type of events may give way to that of q. p is nil if q is new.
func (c *comparison) compareEvents(p, q *policy.Policy) {
	if q.Usage == nil || q.Usage.Name != "" {
		return
	}
	wasBilled := p != nil && p.Usage != nil
	for _, name := range c.before.Names() {
		old := c.before.find(name)
		now := c.after.Successor(old)
		mayContinue := old == p || !wasBilled && (now == nil || now.Usage == nil)
		if old.Usage != nil && mayContinue && old.UsageName() != q.Name {
			c.reportf(Loss{Kind: eventsRenamed, Policy: name}, pathIn(q, "usage"), "its events of the types %s_* end, "+
				"and policy %q sends %[2]s_*, which receivers may ignore: write usage: {name: %s} there to keep the types, "+
				"or usage: {name: %s}", old.UsageName(), q.Name, yamlName(old.UsageName()), yamlName(q.Name))
		}
	}
}

// extends reports whether a part of a key has at most gained alternatives at its end.
func extends(before, after string) bool { return strings.HasPrefix(after+"|", before+"|") }

// keyChange describes how the keys or the store of q differ from those of p, and where. text is "" if they do not.
func keyChange(p, q *policy.Policy) (path []string, text string) {
	state := enumerate(stateOf(p))
	if !slices.EqualFunc(p.Key, q.Key, extends) {
		return pathIn(q, "key"), fmt.Sprintf("its key changes to %s, so keys whose values differ lose their %s: "+
			"keep key: %s, and add a policy for the new key", keyText(q), state, keyText(p))
	}
	for _, name := range alternatives(strings.Join(p.Key, "|")) {
		if was, is := maskText(p.Attribute(name)), maskText(q.Attribute(name)); was != is {
			return []string{"attributes", name}, fmt.Sprintf("%q in its key changes from %s to %s, so addresses can lose "+
				"their %s: restore the attribute, or set their overrides again", name, was, is, state)
		}
	}
	const remedy = "restore the setting, or change it when the period renews"
	switch was, is := hasLimit(p, isStrict), hasLimit(q, isStrict); {
	case !hasLimit(q, isEnforced):
	case is && !was:
		return pathIn(q, "consistency"), "it becomes strict, so usage starts from zero in Redis, and stored " +
			"overrides no longer apply: move them into the file, and switch when the period renews"
	case was && !is:
		return pathIn(q, "consistency"), "it is no longer strict, so it loses the usage in Redis: " + remedy
	case max(p.Strict.Shards, 1) != max(q.Strict.Shards, 1), p.Strict.Approximate != q.Strict.Approximate:
		return pathIn(q, "strict"), "its shards or its store change, so it loses the usage in Redis: " + remedy
	}
	return nil, ""
}

func (c *comparison) compareKeys(p, q *policy.Policy) {
	if path, text := keyChange(p, q); text != "" && len(stateOf(p)) > 0 {
		c.reportf(Loss{Kind: KeysChanged, Policy: p.Name}, path, "%s", text)
	} else if p.BlockFor > 0 && q.BlockFor == 0 {
		c.reportf(Loss{Policy: p.Name, Name: "block_for"}, pathIn(q),
			"block_for is removed, so its bans no longer apply: unless that is intended, restore it")
	}
}

func maskText(a policy.Attribute) string {
	isText := a.IPv4 == 0 && a.IPv6 == 0
	if isText || cmp.Or(a.IPv4, 32) == 32 && a.IPv6 == 128 { // both give an address the same key
		return "single addresses"
	}
	return fmt.Sprintf("{ipv4: %d, ipv6: %d}", cmp.Or(a.IPv4, 32), cmp.Or(a.IPv6, 64))
}

func (c *comparison) compareBilling(p, q *policy.Policy) {
	loss := Loss{Policy: p.Name}
	for _, name := range p.With {
		linked := c.after.Successor(c.before.find(name))
		if linked != nil && !slices.Contains(q.Together(), linked.Name) && isAccounted(linked) {
			c.reportf(loss, pathIn(q, "with"), "requests that name it are no longer counted or billed by policy %q: "+
				`unless that is intended, keep it in "with"`, name)
		}
	}
	if p.Usage == nil {
		return
	}
	path := pathIn(q, "usage")
	if q.Usage == nil {
		c.reportUnbilled(p, path)
		return
	}
	if was, is := p.SubjectAttribute(), q.SubjectAttribute(); !extends(was, is) {
		c.reportf(loss, path, "the subject of its usage events changes from %q to %q, so they no longer reach the "+
			"same customers: write usage: {subject: %s}", was, is, yamlName(alternatives(was)[0]))
	}
	for _, unit := range p.MeteredUnits() {
		isUndeclared := slices.Contains(p.BroughtUnits(), unit) && !slices.Contains(q.BroughtUnits(), unit)
		if !slices.Contains(q.MeteredUnits(), unit) && !isUndeclared { // compareUnits reports those
			c.reportf(loss, path, `%q is no longer billed: unless that is intended, restore "prices" or the units of "usage"`,
				unit)
		}
	}
}

// compareUnits takes any policy of each set, because units are declared for a whole file.
func (c *comparison) compareUnits(p, q *policy.Policy) {
	declared := q.BroughtUnits()
	for _, unit := range p.BroughtUnits() {
		if !slices.Contains(declared, unit) {
			c.reportf(Loss{}, []string{"units"}, "the policies no longer declare the unit %q, so checks that report it "+
				"are rejected: add units: [%s] until no caller sends it", unit, yamlName(unit))
		}
	}
}

// compareTiers reports the tiers that only conditions or the ranking have mentioned.
func (c *comparison) compareTiers() {
	before, after := c.before.TierLabels(), c.after.TierLabels()
	kind := c.unlessPlain(TierRenamed, len(tiersWithout(after, before)) > 0)
	for _, tier := range tiersWithout(before, after) {
		if !c.lostTiers[tier] {
			c.reportf(Loss{Kind: kind, Name: tier}, []string{"tiers"}, "the policies no longer mention tier %q, which "+
				"customers and API keys may still have: keep it until you have moved them", tier)
		}
	}
}

// tiersWithout returns the tiers of all that others has in no spelling.
func tiersWithout(all, others []string) []string {
	return slices.DeleteFunc(without(all, others), func(name string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return policy.SameTier(name, other) })
	})
}

// without returns the elements of all that are not in sorted.
func without(all, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}

func (c *comparison) compareAPIKeys() {
	path := []string{"api_keys"}
	was, is := c.before.APIKeys(), c.after.APIKeys()
	var ended Loss
	if was != nil && was.Required {
		ended.Kind = c.unlessPlain(accessEnded, false)
	}
	switch {
	case was == nil || was.Shadow:
	case is == nil || is.Shadow:
		c.reportf(ended, path, "API keys are no longer verified, so callers choose their own user, tenant and tier: "+
			`unless that is intended, restore "api_keys"`)
	case was.Required && !is.Required:
		c.reportf(ended, path, "API keys are no longer required: unless that is intended, write required: true")
	case was.Attribute != is.Attribute:
		c.reportf(Loss{}, path, "API keys are no longer read from %q: keep that attribute until all callers send %q",
			was.Attribute, is.Attribute)
	}
}

func (c *comparison) compareCustomers() {
	was, is := c.before.CustomerAttribute(), c.after.CustomerAttribute()
	if was == "" || was == is {
		return
	}
	loss := Loss{Kind: c.unlessPlain(CustomersChanged, is != "")}
	c.reportf(loss, []string{"customers"}, "customer records are no longer found by %q, so customers lose their tiers, "+
		"billing days and suspensions: write customers: {attribute: %s}", was, yamlName(was))
}
