package protect

// A cutSeries tracks consecutive cuts of the limit, to detect that they are not helping. It is zero
// while no such series is in progress.
type cutSeries struct {
	initialLimit float64 // the limit before the first cut

	// The reference window, with which later ones are compared. limit is 0 if there is none, and
	// failureRate is 0 unless it was excessive.
	limit, strain, failureRate float64
}

// record adds a strained window to the series. The window becomes the new reference if the strain
// has changed. If too few of its calls have ended to measure the strain, the reference is cleared.
func (s *cutSeries) record(r windowStats, limit, strain float64, failing bool) {
	s.initialLimit = max(s.initialLimit, limit)
	switch {
	case r.mostlyOverdue():
		*s = cutSeries{initialLimit: s.initialLimit}
	case !s.similarStrain(strain):
		*s = cutSeries{initialLimit: s.initialLimit, limit: limit, strain: strain}
		if failing {
			s.failureRate = r.failureRate()
		}
	}
}

func (s *cutSeries) similarStrain(strain float64) bool {
	return strain > 0.7*s.strain && strain <= 2*s.strain
}

// isFutile reports whether the backend is no better although the limit is down to a quarter of the
// reference's. If it is likely that the backend has simply become slower, 60 % is enough.
func (s *cutSeries) isFutile(r windowStats, limit, strain float64, likelySlower bool) bool {
	fraction := 0.25
	if likelySlower {
		fraction = 0.6
	}
	if s.limit == 0 || limit > max(1, fraction*s.limit) {
		return false
	}
	return strain > 1 && s.similarStrain(strain) || s.failureRate > 0 && r.failureRate() > s.failureRate/2
}
