package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// The bounds of Policy.BlockFor, unless it is 0.
const (
	minBlockFor = time.Second
	maxBlockFor = 366 * 24 * time.Hour
)

// blockFor reads a policy's block_for.
func (r *reader) blockFor(n *yaml.Node, where string, nodes map[fieldRef]*yaml.Node) time.Duration {
	const want = "a duration, such as 15m"
	if !r.expect(n, yaml.ScalarNode, where+"block_for: ", want) {
		return 0
	}
	d, bad := parsePeriod(strings.Trim(n.Value, " "))
	if bad != nil {
		r.errorf(n, "%sblock_for: %s: want a whole number and a unit from s to d, such as 90s, 15m or 30d",
			where, quoted(n.Value))
		return 0
	}
	nodes[fieldRef{"block_for", -1}] = n
	return d
}

// BanText describes BlockFor, as in "bans for 15min", or returns "" if it is 0.
func (p *Policy) BanText() string {
	if p.BlockFor == 0 {
		return ""
	}
	_, period, _ := strings.Cut(FormatRate(bucket.Limit{Count: 1, Per: p.BlockFor}), "/")
	if period[0] > '9' { // a rate omits the 1
		period = "1" + period
	}
	return "bans for " + period
}

// banDefects validates BlockFor.
func (p *Policy) banDefects() []defect {
	isRate := func(l Limit) bool { return !l.InFlight }
	var problem string
	switch all := slices.Concat(p.Limits, limitsOf(p.Name, p.Tiers), limitsOf(p.Name, p.Overrides)); {
	case p.BlockFor == 0:
		return nil
	case p.BlockFor < minBlockFor || p.BlockFor > maxBlockFor || p.BlockFor%time.Millisecond != 0:
		problem = fmt.Sprintf("%v, want whole milliseconds from 1s to 366d", p.BlockFor)
	case p.Sample > 1:
		problem = "the policy is sampled, so it does not know when a key exceeds a limit: remove one of the two"
	case !slices.ContainsFunc(all, isRate) && (len(all) > 0 || p.Unlimited || p.Protect != nil):
		problem = "only a rate or a quota starts a ban, and the policy has none: add one, or remove block_for"
	default:
		return p.banLimitDefects()
	}
	return []defect{{"block_for", -1, "block_for: " + problem}}
}

// banLimitDefects reports the limits of a variant that would ban keys which have exceeded nothing.
func (p *Policy) banLimitDefects() (ds []defect) {
	for i, l := range p.Limits {
		if p.BlockFor != 0 && l.OwnerLoss == bucket.LossEmpty {
			ds = append(ds, defect{"limits", i, fmt.Sprintf("limit %d: with on_owner_loss: empty, a node's failure "+
				"would make block_for ban every active key: remove one of the two", i+1)})
		}
	}
	return ds
}
