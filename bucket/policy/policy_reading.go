package policy

// The nodes of a cluster must agree on the limits of each key. In release 0.9, the list of a tier inherits
// less (see inheritance), so a cluster that can still be rolled back to it reads its policies in that way.

// readings links the two readings of the same text.
type readings struct{ current, former *Set }

// Reading returns the policies as a cluster reads them once it is finalized, which is how Parse returns
// them, or else as it reads them until then. It returns s itself if the two are the same.
func (s *Set) Reading(finalized bool) *Set {
	switch {
	case s == nil || s.readings == nil:
		return s
	case finalized:
		return s.readings.current
	}
	return s.readings.former
}
