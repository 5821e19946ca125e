package breakers

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Limits that are off are stored as breakers under reserved names, so they are replicated, persisted and ended in
// the same way. Such a breaker is open while the limits are off.

// offPrefix precedes the name of the limits, which is empty for all. No policy has a space in its name.
const offPrefix = "limits off:"

// AllLimits stands for the empty name in logs.
const AllLimits = "(all)"

// OffName returns the Breaker.Policy under which the limits of a name are off. The empty name stands for all.
func OffName(limits string) string { return offPrefix + limits }

// IsOffName reports whether a Breaker.Policy is a result of OffName.
func IsOffName(policy string) bool { return strings.HasPrefix(policy, offPrefix) }

// Off returns the changes by which limits are off now, sorted by name. Their Policy is that name.
func (s *Syncer) Off() []Breaker { return s.state.Load().off(s.cfg.Cluster.TimeOfDay()) }

func (s *snapshot) off(now time.Time) (off []Breaker) {
	for _, b := range s.Records() {
		name, ok := strings.CutPrefix(b.Policy, offPrefix)
		if b = b.at(now); ok && b.Open {
			b.Policy = name
			off = append(off, b)
		}
	}
	return off
}

// useOff reports the limits that are off at now to Config.UseOff, if they have changed. The caller holds s.mu.
func (s *Syncer) useOff(now time.Time) {
	var names []string
	for _, b := range s.state.Load().off(now) {
		names = append(names, b.Policy)
		if !slices.Contains(s.off, b.Policy) {
			s.log.Warn("limits are off, so they deny nothing: turn them on with drossel limits on",
				"limits", cmp.Or(b.Policy, AllLimits), "until", b.ExpiresAt, "by", b.By)
		}
	}
	for _, name := range s.off {
		if !slices.Contains(names, name) {
			s.log.Info("limits are on again", "limits", cmp.Or(name, AllLimits))
		}
	}
	if !slices.Equal(names, s.off) {
		s.off = names
		s.cfg.UseOff(names)
	}
}
