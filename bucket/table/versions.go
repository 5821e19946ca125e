package table

// HighestVersion returns the highest policy revision of any group that is in use.
func (ls *Limits) HighestVersion() (highest uint64) {
	ls.mu.RLock()
	defer ls.mu.RUnlock()
	for _, g := range ls.groups {
		if g != nil {
			highest = max(highest, g.Version())
		}
	}
	return highest
}
