package policy

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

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
