package overview

import "fmt"

// Capacity describes how close a node is to running out of memory or disk space, or to losing its
// replicas. It is zero for nodes of older releases.
type Capacity struct {
	// TableBound is the node's --table-bytes. ReplicaBytes is the memory of its replicas, and
	// FailoverBytes estimates that of its own buckets after the loss of one other member.
	TableBound    int64 `json:"table_bound"`
	ReplicaBytes  int64 `json:"replica_bytes"`
	FailoverBytes int64 `json:"failover_bytes"`
	// ReplicasBehind counts the node's partitions whose replicas are more than five seconds behind.
	// ReplicasTruncated counts its replicas of others that omit limits which are not durable.
	ReplicasBehind    int `json:"replicas_behind"`
	ReplicasTruncated int `json:"replicas_truncated"`
	// DiskFree and DiskSize describe the fullest file system that has the node's data or usage, in
	// bytes. DiskSize is 0 if there is none.
	DiskFree uint64 `json:"disk_free_bytes"`
	DiskSize uint64 `json:"disk_size_bytes"`
	// WritesFail is set while durable limits cannot be written, and UsageFull while usage cannot.
	WritesFail bool `json:"writes_fail,omitempty"`
	UsageFull  bool `json:"usage_full,omitempty"`
}

// DiskIsFull reports whether less than 16 MiB is free.
func (c Capacity) DiskIsFull() bool { return c.DiskSize > 0 && c.DiskFree < 16<<20 }

// DiskIsFilling reports whether less than a tenth of the disk, and less than 1 GiB, is free.
func (c Capacity) DiskIsFilling() bool { return c.DiskFree < min(c.DiskSize/10, 1<<30) }

// IncompleteReplicas counts the replicas that are behind or truncated.
func (c Capacity) IncompleteReplicas() int { return c.ReplicasBehind + c.ReplicasTruncated }

// LacksHeadroom reports whether the table would exceed its bound after the loss of another member.
func (c Capacity) LacksHeadroom() bool { return c.FailoverBytes > c.TableBound }

// capacityRisks are ordered by urgency. Each headline takes the names of the nodes.
var capacityRisks = []struct {
	applies          func(Capacity) bool
	headline, detail string
}{
	{Capacity.DiskIsFull, "The disk is full at %s.", "Counts, settings and usage may not be saved."},
	{
		func(c Capacity) bool { return c.WritesFail },
		"Writes to the disk fail at %s.", "Durable counts are lost if all nodes that have them stop.",
	},
	{
		func(c Capacity) bool { return c.UsageFull },
		"The usage spool is full at %s.", "Metered requests are denied or not billed, according to --usage-when-full.",
	},
	{
		func(c Capacity) bool { return c.IncompleteReplicas() > 0 },
		"Replicas are incomplete at %s.", "A crash would lose counts.",
	},
	{
		func(c Capacity) bool { return c.DiskIsFilling() && !c.DiskIsFull() },
		"The disk is nearly full at %s.", "Less than a tenth is free.",
	},
	{
		Capacity.LacksHeadroom,
		"The table at %s could not absorb the loss of a node.", "Fallbacks would decide new keys: raise --table-bytes.",
	},
}

// withCapacity adds the risks to capacity to an answer. The first one replaces a healthy answer.
func (o *Overview) withCapacity(a Answer) Answer {
	for _, risk := range capacityRisks {
		nodes := o.filterNodes(func(n *Node) bool { return risk.applies(n.Capacity) })
		if len(nodes) == 0 {
			continue
		}
		headline := fmt.Sprintf(risk.headline, nodeNames(nodes))
		if a.Alarm {
			a.Detail = joinSentences(a.Detail, headline)
			continue
		}
		a = Answer{
			Alarm: true, Headline: headline, Detail: risk.detail, Advice: "To see what to do:", Command: "drossel doctor",
		}
	}
	return a
}
