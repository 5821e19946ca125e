package reservations

import "testing"

// TestSettled: what was settled is known until it has ended, and of too much the first to end is forgotten.
func TestSettled(t *testing.T) {
	var s settled
	const now = 1_000_000 * 60
	s.add(1, now)
	s.add(2, now+600)
	if !s.has(1, now) || !s.has(1, now-1) || !s.has(2, now+600) || s.has(3, now) {
		t.Error("it does not know what was settled")
	}
	if s.forget(now + 60*slack); !s.has(1, now) {
		t.Error("forgotten too early, for clocks may differ")
	}
	if s.forget(now + 60*(slack+1)); s.has(1, now) || !s.has(2, now+600) || s.count != 1 {
		t.Errorf("%d are remembered, want the one that has not ended", s.count)
	}
	for i := range uint64(maxSettled) {
		s.add(i+10, now+1200)
	}
	if s.has(2, now+600) || !s.has(10, now+1200) || s.count > maxSettled {
		t.Errorf("%d are remembered, of %d at most", s.count, maxSettled)
	}
}
