package inspect

import (
	"context"
	"slices"

	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/overview"
)

// Off returns the limits that an operator has turned off, with the counts of all nodes. It may be nil.
type Off func(context.Context) []overview.LimitsOff

// affecting returns what is off of one policy or inline limit, or of all if the name is empty.
func (off Off) affecting(ctx context.Context, set *rules.Set, name string) []overview.LimitsOff {
	if off == nil {
		return nil
	}
	names := []string{"", name}
	if p, err := set.Policies.Policy(name); err == nil {
		names = append(append(names, p.StoredName()), p.Together()...)
	}
	return slices.DeleteFunc(off(ctx), func(l overview.LimitsOff) bool {
		return name != "" && !slices.Contains(names, l.Name)
	})
}

// gaps describes what is off as limits that do not apply to the traffic.
func (off Off) gaps(ctx context.Context) (gaps []overview.Gap) {
	if off == nil {
		return nil
	}
	for _, l := range off(ctx) {
		gaps = append(gaps, overview.Gap{
			Kind: "off", Policy: l.Name, Fact: l.String(), Remedy: "To turn them on now, run " + l.Command() + ".",
		})
	}
	return gaps
}
