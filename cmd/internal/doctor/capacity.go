package doctor

import (
	"fmt"
	"slices"
)

// checkCapacity reports incomplete replicas, tables without room or headroom, and failing disks.
func (f *findings) checkCapacity(m member) {
	const moreMemory = "Raise --table-bytes and the node's memory, or add nodes."
	c := m.Status.Capacity
	if c.ShortOfCPU {
		f.add(Warning, "latency", m.ID,
			"The node is short of CPU, so checks and failovers take longer.",
			"Raise or remove its CPU limit, or add nodes. While the other nodes are quick, they take over its keys.")
	}
	if c.ReplicasBehind > 0 {
		f.add(Warning, "ring", m.ID,
			fmt.Sprintf("The replicas of %d of its partitions are incomplete, because they are over five seconds behind.",
				c.ReplicasBehind),
			"Check the network between the nodes, and their CPU limits. Stop no node until this has passed.")
	}
	if c.ReplicasTruncated > 0 {
		f.add(Warning, "memory", m.ID,
			fmt.Sprintf("For lack of memory, %d of its replicas are incomplete: they omit limits that are not durable.",
				c.ReplicasTruncated), moreMemory)
	}
	if c.LacksHeadroom() {
		f.add(Warning, "memory", m.ID,
			fmt.Sprintf("The table could not absorb the loss of one node: it would need %d %% of --table-bytes. "+
				"Existing counts would be kept, but fallbacks would decide for new keys.",
				100*c.FailoverBytes/max(c.TableBound, 1)), moreMemory)
	}
	if c.ReplicaBytes > c.TableBound {
		f.add(Warning, "memory", m.ID, "Replicas use more than --table-bytes, so the node may run out of memory.",
			"Give all nodes the same --table-bytes, and all zones the same number of nodes. "+moreMemory)
	}
	if c.TableFull {
		f.add(Problem, "memory", m.ID, "The table is full, so fallbacks decide new keys.",
			"Stop the flood of keys, if there is one. "+moreMemory)
	}
	if c.DiskHangs {
		f.add(Problem, "disk", m.ID, "The disk does not answer, so counts, settings and usage are not saved there.",
			"Check the volume and its file system. The node recovers by itself when the disk answers.")
	} else if c.WritesFail {
		f.add(Problem, "disk", m.ID, "Durable limits cannot be written, and are lost if all nodes that have them stop.",
			"Free some space, or replace the disk. The node's log has the error.")
	}
}

// doubtProbes qualifies the findings about ports and seeds while a node is short of CPU, because it then
// misses probes although the network works.
func (f *findings) doubtProbes(answering []member) {
	if !slices.ContainsFunc(answering, func(m member) bool { return m.Status.Capacity.ShortOfCPU }) {
		return
	}
	for i := range f.all {
		if x := &f.all[i]; x.Check == "ports" || x.Check == "seeds" {
			x.Remedy = "Nodes that are short of CPU can miss probes, so fix that first. If this remains: " + x.Remedy
		}
	}
}
