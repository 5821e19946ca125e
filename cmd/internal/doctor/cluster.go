package doctor

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node"
)

// member is a member with the facts of its host, which are nil unless it is a daemon that has answered.
type member struct {
	node.Examined
	host *Host
}

// OfCluster judges a running cluster.
func OfCluster(examined []node.Examined) Report {
	var all, answering, told []member // those with a Status, and those with Facts
	for _, e := range examined {
		m := member{Examined: e}
		if e.Facts != nil {
			if json.Unmarshal(e.Facts.Host, &m.host) != nil {
				m.host = nil
			}
			told = append(told, m)
		}
		if all = append(all, m); e.Status != nil {
			answering = append(answering, m)
		}
	}
	var f findings
	f.network(all, told)
	f.ring(all, answering)
	f.zones(all)
	f.versions(answering)
	f.unfinalized(told)
	f.clocks(told)
	f.policies(answering, told)
	f.secrets(told, len(told) == len(all))
	for _, m := range told {
		f.load(m)
		f.timeouts(m)
		if m.host != nil {
			f.host(m.ID, m.host)
		} else {
			f.add(Note, "members", m.ID, "The node is part of another program, so its certificates, disk and Redis were not examined.", "Watch them by that program.")
		}
	}
	hosts := slices.DeleteFunc(told, func(m member) bool { return m.host == nil })
	f.sameRedis(hosts)
	f.sameDisks(hosts)
	return f.report("in a cluster of " + counted(len(all), "node"))
}

const ifItLasts = "This passes within seconds after a node has come or gone. If it lasts, "

func (f *findings) ring(all, answering []member) {
	listed := 0
	for _, m := range all {
		if m.Listed {
			listed++
		}
	}
	lists, owned, waiting := camps{}, 0, false
	for _, m := range answering {
		s := m.Status
		owned += s.Partitions
		if s.Waits != "" {
			waiting = true
			f.add(Problem, "ring", m.ID, "The node "+s.Waits+".", "Mend what is found about ports, seeds and members first. drossel members shows the progress.")
			continue
		}
		lists.add(fmt.Sprintf("list %s of %s", s.Epoch, counted(s.Members, "member")), m.ID)
		if m.Facts != nil && m.Facts.Uncopied > 0 && listed > 1 {
			f.add(Warning, "ring", m.ID, fmt.Sprintf("There is no copy of %s, whose counts would be lost with the node.", counted(m.Facts.Uncopied, "partition")),
				ifItLasts+"see that the other nodes are reached, and have room within --table-bytes.")
		}
	}
	if len(lists) > 1 {
		f.add(Problem, "ring", "", fmt.Sprintf("The nodes do not agree on who is a member: %v.", lists), ifItLasts+"open the peer ports between them.")
	}
	if !waiting && len(all) > 0 && len(answering) == len(all) && owned < all[0].Status.RingPartitions {
		f.add(Problem, "ring", "", fmt.Sprintf("Only %d of %d partitions have an owner. Failure rules decide for the others.", owned, all[0].Status.RingPartitions),
			ifItLasts+"drossel ring shows which node should own them: read its log.")
	}
	switch {
	case listed < len(all): // more are about to join
	case listed == 1:
		f.add(Note, "ring", "", "There is one member, so nobody has a copy of its counts.", "To survive the loss of a node, run three.")
	case listed == 2:
		f.add(Warning, "ring", "", "There are two members. If one fails, the other has no majority, and failure rules decide all checks.", "Add a third node.")
	}
}

// clockSlack is by how much clocks may differ. NTP keeps them much closer, and the shortest usual window is twice as long.
const clockSlack = 500 * time.Millisecond

// clocks compares each clock with the median, so that the others are not blamed when the node that was asked is wrong.
func (f *findings) clocks(told []member) {
	if len(told) == 0 {
		return
	}
	sorted := slices.SortedStableFunc(slices.Values(told), byClock)
	median := sorted[(len(sorted)-1)/2]
	for _, m := range told {
		f.clock(m.ID, "The clock", "that of "+median.ID, m.Ahead-median.Ahead, m.Doubt+median.Doubt)
	}
}

func byClock(a, b member) int { return cmp.Compare(a.Ahead, b.Ahead) }

func (f *findings) clock(node, whose, other string, ahead, doubt time.Duration) {
	if ahead.Abs()-doubt <= clockSlack {
		return
	}
	level, way := Warning, "ahead of"
	if ahead < 0 {
		way = "behind"
	}
	if ahead.Abs() >= time.Minute {
		level = Problem
	}
	f.add(level, "clocks", node, fmt.Sprintf("%s is %s %s %s, so they disagree on when quotas and fixed windows begin.", whose, roughly(ahead), way, other),
		"Run NTP on both machines, and see that it reaches its servers.")
}

const (
	nearlyFull = 0.9
	// lateUsage is after which time a usage event should long have been delivered.
	lateUsage = 15 * time.Minute
)

// load is about what fills up while a node runs.
func (f *findings) load(m member) {
	if float64(m.Status.TableBytes) > nearlyFull*float64(m.Facts.TableBound) {
		f.add(Warning, "memory", m.ID, "Buckets take more than 90 % of --table-bytes. When it is used up, failure rules decide for new keys.",
			"Raise --table-bytes, or add nodes.")
	}
	switch {
	case m.Facts.UsageFull:
		f.add(Problem, "usage", m.ID, "The spool of usage events is full, or can't be written.", "Mend --usage-sink, make room on the disk, or raise --usage-spool-bytes.")
	case m.Facts.UsageAge > lateUsage:
		f.add(Warning, "usage", m.ID, fmt.Sprintf("Usage events have waited %s for delivery.", roughly(m.Facts.UsageAge)), "Mend --usage-sink. The node's log has its error.")
	}
}
