package ownership

// minBuildShare is the inverse of the share of nodes that other builds need before they receive all
// replicas of a build. Otherwise a single canary would have to store the keys of the whole fleet.
const minBuildShare = 4

// SetOtherBuild records whether a node runs another build than this one. Instances of one build tend to
// fail together, so such a node is preferred for replicas. Call it after SetZone, which prunes the
// records of departed nodes.
func (m *Machine) SetOtherBuild(id string, other bool) {
	if m.zones.otherBuild[id] != other {
		m.zones.otherBuild[id] = other
		m.output.Changed = true
	}
}

// preferOtherBuilds returns the nodes among ids that run another build, or ids if those are too few.
func (m *Machine) preferOtherBuilds(ids []string) []string {
	var others []string
	for _, id := range ids {
		if m.zones.otherBuild[id] {
			others = append(others, id)
		}
	}
	if minBuildShare*len(others) < len(ids)+1 {
		return ids
	}
	return others
}
