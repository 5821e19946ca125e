package custody

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

// A report is a node's answer to the owner of a marked partition.
type report struct {
	HasDisk bool  `json:"has_disk"`
	Boot    int64 `json:"boot,omitempty"` // of the process
	// Opaque is set if the node has a disk, but keeps no record of it.
	Opaque bool `json:"opaque,omitempty"`
	// Past is the record as it was when the node started, or last lost its quorum.
	Past    record `json:"past"`
	Current record `json:"current"`
	// Rejoined is when the node last became part of a quorum, or now if it is not.
	Rejoined millis            `json:"rejoined"`
	GivenUp  map[string]millis `json:"given_up,omitempty"` // when an operator last gave up each node
}

// evidence is what the owner of marked partitions has learned in one round.
type evidence struct {
	reports map[string]*report // by node
	members []string           // the current list
	now     millis
	// isolated is set in a minority. Until that ends, the other nodes may still make changes.
	isolated bool
}

// reportOf returns the report about the disk that a node had at the given time, or nil if that node
// has not answered or has another disk now.
func (e *evidence) reportOf(node string, since millis) (by string, r *report) {
	if r = e.reports[node]; r != nil && (!r.HasDisk || r.Current.Created <= since) {
		return node, r
	}
	for by, r := range e.reports {
		if r.Past.Node == node && r.Past.hasHistory() && r.Past.Created <= since { // it was renamed
			return by, r
		}
	}
	return "", nil
}

// latest returns the last record that was written before an interruption, or nil if no disk has one.
// Older releases did not date their rosters, but lists shrink while nodes stop.
func (e *evidence) latest() (latest *record) {
	for _, node := range slices.Sorted(maps.Keys(e.reports)) {
		r := &e.reports[node].Past
		if !r.hasHistory() {
			continue
		}
		if latest == nil || cmp.Or(cmp.Compare(r.Written, latest.Written), len(latest.Members)-len(r.Members)) > 0 {
			latest = r
		}
	}
	return latest
}

// isNew reports whether a partition opens for the first time in a new cluster, empty or from a backup. Its nodes
// have a history already if they lost their quorum, or were restarted, while they were loading.
func (e *evidence) isNew(m mark, part int) bool {
	if !m.interrupted {
		return false
	}
	if e.latest() == nil {
		return true
	}
	if len(m.nodes(read)) < len(m.disks) { // a disk that was not read may have had it
		return false
	}
	for _, r := range e.reports {
		if r.mayHaveHeld(part) {
			return false
		}
	}
	return true
}

// mayHaveHeld reports whether the node's disk may ever have had the complete settings of a partition.
func (r *report) mayHaveHeld(part int) bool {
	switch {
	case !r.HasDisk, r.Opaque, r.Past.Created == 0: // it has no record of its whole life
		return true
	case r.Past.Claim.Partitions.has(part), r.Current.Claim.Partitions.has(part):
		return true
	}
	isFirstProcess := r.Past.Created == startOf(uint64(r.Boot))
	return !isFirstProcess && r.Past.Claim.Incarnation != 0
}

// hasGap reports whether the node's disk may have missed writes that a disk which m waits for has.
func (r *report) hasGap(m mark) bool {
	return r.Current.Gap != 0 && slices.ContainsFunc(m.nodes(awaited), func(node string) bool {
		return m.disks[node].since <= r.Current.Gap
	})
}

// isVolatile reports whether a node is known or presumed to have no data directory.
func (e *evidence) isVolatile(node string) bool {
	anyDisk := false
	for _, r := range e.reports {
		anyDisk = anyDisk || r.HasDisk
		if slices.Contains(r.Past.Volatile, node) || slices.Contains(r.Current.Volatile, node) {
			return true
		}
	}
	return !anyDisk
}

// update adds the disks that the reports name to a mark, and stops waiting for those that are gone.
func (e *evidence) update(m *mark, part int) {
	latest := e.latest()
	for _, r := range e.reports {
		if m.interrupted && (&r.Past == latest || r.Past.isLegacy()) {
			for _, node := range r.Past.Members {
				m.await(node, r.Past.Written)
			}
		}
	}
	// The partition may have had a mark that was lost with its owner and its replica.
	for _, r := range e.reports {
		for node, w := range r.Past.Awaited {
			if r.Rejoined >= m.since && w.Partitions.has(part) {
				m.await(node, w.Since)
				if d := m.disks[node]; d.state == awaited && w.Since != 0 && w.Since < d.since {
					m.disks[node] = disk{awaited, w.Since}
				}
			}
		}
	}
	for _, node := range m.nodes(awaited) {
		for _, r := range e.reports {
			if r.GivenUp[node] > m.since {
				m.set(node, givenUp)
			}
		}
		if e.reports[node] == nil && e.isVolatile(node) && !slices.Contains(e.members, node) {
			m.set(node, volatile)
		}
	}
}

// markRead returns a mark after the disks of some nodes were read.
func (e *evidence) markRead(before mark, nodes []string) mark {
	m := before.clone()
	m.scanned = true
	for _, node := range m.nodes(awaited) {
		switch by, r := e.reportOf(node, m.disks[node].since); {
		case r == nil || !slices.Contains(nodes, by):
		case r.hasGap(before):
			m.set(node, partial)
		case r.HasDisk:
			m.set(node, read)
		default:
			m.set(node, volatile)
		}
	}
	return m
}

// sources returns the nodes whose entries are to be loaded into a marked partition, or nil if none has
// anything new. An outdated disk could revive deleted entries, so it is read only if it is needed.
func (e *evidence) sources(m mark, part int) []string {
	var newest millis
	for _, r := range e.reports {
		newest = max(newest, r.Current.currentAt())
	}
	wanted := make(map[string]bool) // the nodes that have the mark's disks
	for node, d := range m.disks {
		if by, r := e.reportOf(node, d.since); r != nil {
			wanted[by] = true
		}
	}
	var current, all []string
	for _, node := range slices.Sorted(maps.Keys(e.reports)) {
		rec := &e.reports[node].Current
		if !rec.isOutdated(e.now) || wanted[node] && !rec.isOutdated(newest) {
			current = append(current, node)
		}
		if !rec.isOutdated(e.now) || wanted[node] {
			all = append(all, node)
		}
	}
	if len(current) < len(all) && e.isComplete(e.markRead(m, current), part, current) {
		all = current
	}
	if after := e.markRead(m, all); m.scanned && maps.Equal(after.disks, m.disks) && !e.isComplete(after, part, all) {
		return nil
	}
	return all
}

// isComplete reports whether a partition has every confirmed change that still exists, after the disks
// of some nodes were read. m is the result of markRead.
func (e *evidence) isComplete(m mark, part int, nodes []string) bool {
	if e.isolated {
		return false
	}
	return len(m.nodes(awaited)) == 0 || e.hasOtherCopy(m, part, nodes) || e.hasLastHolder(m, part, nodes)
}

// hasOtherCopy reports whether only one disk is missing, and everything on it is on a second disk. Every
// change is on two, unless its node was the only member, or a write has failed.
func (e *evidence) hasOtherCopy(m mark, part int, nodes []string) bool {
	if len(m.disks)-len(m.nodes(read)) > 1 {
		return false
	}
	if latest := e.latest(); m.interrupted && (latest == nil || !e.hasHalf(m, latest.Members)) {
		return false // the missing node may have continued alone
	}
	return slices.ContainsFunc(nodes, func(node string) bool {
		r := e.reports[node]
		if c, ok := r.Current.earlierClaim(m); ok && e.heldAt(r.Past.Node, &c.claim, part, min(m.since, c.Until)) {
			return true
		}
		return r.Opaque || r.Past.isLegacy() || e.heldAt(r.Past.Node, &r.Past.Claim, part, m.since) ||
			e.heldAt(r.Current.Node, &r.Current.Claim, part, m.since)
	})
}

// hasHalf reports whether the disks of half of some members were read, so that the others had no quorum.
func (e *evidence) hasHalf(m mark, members []string) bool {
	present := 0
	for _, node := range members {
		if m.disks[node].state == read {
			present++
		}
	}
	return 2*present >= len(members)
}

// heldAt reports whether a claim has a partition, and its process was not lost before a time.
func (e *evidence) heldAt(node string, c *claim, part int, since millis) bool {
	for _, r := range e.reports {
		if r.Current.hasMissed(node, c.Incarnation, since) {
			return false
		}
	}
	return c.Partitions.has(part)
}

// hasLastHolder reports whether one of the nodes was the partition's owner or replica when the cluster was
// interrupted. It was if half of its fellow members testify that no quorum continued without it, and
// none that one did.
func (e *evidence) hasLastHolder(m mark, part int, nodes []string) bool {
	return m.interrupted && slices.ContainsFunc(nodes, func(node string) bool {
		holder := &e.reports[node].Past
		c, ok := e.reports[node].Current.earlierClaim(m)
		if !ok || c.Incarnation == holder.Claim.Incarnation {
			c = earlierClaim{claim: holder.Claim, Until: math.MaxInt64}
		}
		if !e.reports[node].HasDisk || !c.Partitions.has(part) || e.reports[node].hasGap(m) {
			return false
		}
		witnesses := 0
		for _, r := range e.reports {
			w := &r.Past
			knewHolder := slices.Contains(w.Members, holder.Node)
			if w.hasMissed(holder.Node, c.Incarnation, c.Until) {
				return false
			}
			hasRecord := r.HasDisk && w.Written != 0 && w.Created <= c.At && !r.hasGap(m)
			if hasRecord && knewHolder && slices.Contains(c.Members, w.Node) {
				witnesses++
			}
		}
		return 2*witnesses >= len(c.Members)
	})
}
