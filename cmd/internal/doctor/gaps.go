package doctor

// checkGaps reports limits that do not apply to the cluster's traffic.
func (f *findings) checkGaps(all []member) {
	for _, m := range all {
		if m.Facts == nil {
			continue
		}
		for _, g := range m.Facts.Gaps {
			level := Warning
			if g.MayBeIntended {
				level = Note
			}
			f.add(level, "traffic", "", g.Fact, g.Remedy)
		}
	}
}
