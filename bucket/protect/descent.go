package protect

// descent follows a series of cuts, to tell whether they help. It is zero between such series.
type descent struct {
	top float64 // the limit before the first cut

	// The window that later ones are compared with. Its limit is 0 if there is none, and its failures are 0 unless they were too many.
	limit, strain, failures float64
}

// note records a strained window. The comparison starts again if the strain has changed, or if too few calls were answered to measure it.
func (d *descent) note(r reading, limit, strain float64, failing bool) {
	d.top = max(d.top, limit)
	switch {
	case r.silent():
		*d = descent{top: d.top}
	case !d.same(strain):
		*d = descent{top: d.top, limit: limit, strain: strain}
		if failing {
			d.failures = r.failures()
		}
	}
}

func (d *descent) same(strain float64) bool { return strain > 0.7*d.strain && strain <= 2*d.strain }

// inVain says that the backend is no better with a quarter of the calls. A smaller cut is enough if that was likely anyway.
func (d *descent) inVain(r reading, limit, strain float64, likely bool) bool {
	part := 0.25
	if likely {
		part = 0.6
	}
	if d.limit == 0 || limit > max(1, part*d.limit) {
		return false
	}
	return strain > 1 && d.same(strain) || d.failures > 0 && r.failures() > d.failures/2
}
