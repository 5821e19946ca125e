package ownership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Wait is the reason why a node is not fully operational.
type Wait uint8

const (
	WaitNone       Wait = iota // the node is healthy
	WaitSuperseded             // a newer process has its ID; this is permanent
	WaitMeet                   // it knows no other node
	WaitFound                  // it knows other nodes, but none of them knows a cluster
	WaitFormer                 // all members had stopped, and too few of them are back
	WaitRecall                 // it has restarted, and is recovering its voting state
	WaitTakenIn                // a quorum has to add it to the list
	WaitAuthority              // a quorum has to acknowledge its heartbeats
	WaitOwners                 // owners are silent, and their partitions have not been taken over yet
	WaitOthers                 // it works, but limits that fail closed admit nothing (Machine.Closed)
)

// Waits returns why this node is not fully operational, and a sentence to print after the node's
// name, as in "n1 has not found any other node". Every reason is normal for a moment while a
// cluster forms or fails over. One that persists needs an operator, and the sentence says what to
// do.
func (m *Machine) Waits(now bucket.Instant) (w Wait, sentence string) {
	switch {
	case m.superseded:
		return WaitSuperseded, "has stopped deciding checks because a newer process has the same name: " +
			"give each node a unique Name (--name), and restart this one"
	case m.followsQuorum(now) && !m.leaving: // a healthy guest waits at most for owners
	case m.isGuest() && m.list.Empty():
		return WaitFound, "is a guest, and is waiting for the chosen owners to form a cluster"
	case m.isGuest() && !m.leaving:
		return WaitAuthority, "is a guest, and reaches no owner that has a quorum: check the network to " +
			joinNames(m.list.members)
	case !m.recovered && m.list.Empty():
		return m.waitsForCluster(now)
	case !m.recovered && m.list.Has(m.self.ID):
		return m.waitsForRecovery()
	case m.leaving:
		return WaitNone, ""
	case !m.joined:
		return WaitTakenIn, fmt.Sprintf("is waiting to join the cluster: %d of %s must agree%s",
			m.list.QuorumSize(), joinNames(m.list.members), m.describeSilence(now))
	case !m.hasAuthority(now):
		n := 0
		for _, id := range m.list.members {
			if m.IsAcknowledgedBy(now, id) {
				n++
			}
		}
		return WaitAuthority, fmt.Sprintf("has no quorum: %d of %d members %s it, and it needs %d%s%s",
			n, len(m.list.members), plural(n, "acknowledges", "acknowledge"), m.list.QuorumSize(),
			m.describeSilence(now), m.describeHealing(now))
	}
	return m.waitsForOwners(now)
}

// waitsForCluster describes a node that has no list yet.
func (m *Machine) waitsForCluster(now bucket.Instant) (Wait, string) {
	if m.waitsForFormer(now) {
		gone := slices.DeleteFunc(slices.Clone(m.awaitedFormer(now)), func(id string) bool { return m.isBack(now, id) })
		if now < m.disklessUntil && len(gone) > 0 && m.isQuorumBack(now, m.formerWithDisks()) {
			return WaitFormer, fmt.Sprintf("is waiting for %s, and continues without members that had no disk "+
				"after JoinTimeout (--join-timeout)", joinNames(gone))
		}
		return WaitFormer, fmt.Sprintf("is waiting for a quorum of its former cluster to return: start %s, "+
			"or run `drossel members rm` for each that is permanently gone", joinNames(gone))
	}
	if len(m.peers) == 0 {
		return WaitMeet, "has not found any other node: start the other nodes, or correct Join (--join); " +
			"if no other node exists, omit Join"
	}
	var replied, unanswered []string
	for _, p := range m.peers {
		if reply, ok := m.listReplies[p.ID]; ok && now-reply.at <= bucket.Instant(listReplyTTL) {
			replied = append(replied, p.ID)
		} else {
			unanswered = append(unanswered, p.ID)
		}
	}
	slices.Sort(replied)
	slices.Sort(unanswered)
	switch {
	case unanswered != nil:
		return WaitFound, fmt.Sprintf("is waiting for %s to report whether a cluster exists", joinNames(unanswered))
	case m.cfg.Expect > len(replied)+1+m.seat.Unconnected:
		return WaitFound, fmt.Sprintf("has found %s, but no existing cluster: "+
			"a new one will form when %d nodes are up, as set by Expect (--expect)",
			joinNames(replied), m.cfg.Expect)
	}
	return WaitFound, fmt.Sprintf("has found %s, but no existing cluster: "+
		"a new one will form %s after their start, as set by JoinTimeout (--join-timeout)",
		joinNames(replied), m.cfg.JoinTimeout)
}

// waitsForRecovery describes a restarted member that is waiting for replies to StateRequest.
func (m *Machine) waitsForRecovery() (Wait, string) {
	var unanswered []string
	for _, id := range m.list.members {
		if _, met := m.listReplies[id]; !met && id != m.self.ID {
			unanswered = append(unanswered, id)
		}
	}
	n := len(m.list.members)
	others := n - 1 - len(unanswered)
	// Rule 9: the replies must include a member of every quorum, but only n-1 others exist.
	missing := min(n-m.list.QuorumSize()+1, n-1) - others
	if missing <= 0 {
		return WaitRecall, "has restarted, and is rejoining its cluster"
	}
	return WaitRecall, fmt.Sprintf("has restarted, and is waiting for the membership state from %d more of %s",
		missing, joinNames(unanswered))
}

// waitsForOwners describes the partitions that have no reachable owner.
func (m *Machine) waitsForOwners(now bucket.Instant) (Wait, string) {
	if m.reachesAllOwners(now) {
		return WaitNone, ""
	}
	n := 0
	var owners []string
	for part := range m.parts {
		if owner, _ := m.Decider(now, part); owner != "" {
			continue
		}
		n++
		if id := m.parts[part].known.Owner; id != "" && id != m.self.ID && !slices.Contains(owners, id) {
			owners = append(owners, id)
		}
	}
	switch {
	case n == 0:
		return WaitNone, ""
	case owners == nil:
		return WaitOwners, fmt.Sprintf("does not know the owner of %d of %d partitions yet", n, len(m.parts))
	}
	slices.Sort(owners)
	return WaitOwners, fmt.Sprintf("is waiting for %d of %d partitions to be taken over from %s",
		n, len(m.parts), joinNames(owners))
}

// reachesAllOwners reports whether every partition certainly has a Decider, without visiting them.
func (m *Machine) reachesAllOwners(now bucket.Instant) bool {
	for who, partitions := range m.ownerCounts {
		if who == m.self {
			// The cache shows cheaply that this node still holds every partition that it has claimed.
			if m.ownCache == nil || len(m.ownCache.claims) != partitions {
				return false
			}
		} else if who.ID == m.self.ID || !m.Hears(now, who.ID) || m.heard[who.ID].incarnation > who.Incarnation {
			return false
		}
	}
	return true
}

// describeSilence lists the members that do not acknowledge this node, and what to do about them.
// The result is empty or begins with a separator.
func (m *Machine) describeSilence(now bucket.Instant) string {
	var silent, unacked []string
	shortest := bucket.Instant(0)
	for _, id := range m.list.members {
		switch {
		case id == m.self.ID || m.IsAcknowledgedBy(now, id): // not part of the problem
		case m.seenRecently(now, id):
			unacked = append(unacked, id)
		default:
			since := now - m.heard[id].lastSeen
			if silent == nil || since < shortest {
				shortest = since
			}
			silent = append(silent, id)
		}
	}
	var text strings.Builder
	silentFor := time.Duration(shortest).Round(100 * time.Millisecond)
	switch len(silent) {
	case 0: // nobody to name
	case 1:
		fmt.Fprintf(&text, "; %s has been silent for %v: start it, "+
			"or run `drossel members rm %s` if it is permanently gone",
			silent[0], silentFor, silent[0])
	default:
		fmt.Fprintf(&text, "; %s have been silent for %v or more: start them, "+
			"or run `drossel members rm` for each that is permanently gone", joinNames(silent), silentFor)
	}
	if unacked != nil && m.joined {
		fmt.Fprintf(&text, "; %s %s running, but %s not acknowledged it yet",
			joinNames(unacked), plural(len(unacked), "is", "are"), plural(len(unacked), "has", "have"))
	}
	return text.String()
}

// describeHealing says when this node will recover without a quorum. The result
// is empty or begins with a separator.
func (m *Machine) describeHealing(now bucket.Instant) string {
	left, ok := m.healsIn(now)
	switch {
	case !ok || now-m.quorumSeenAt <= bucket.Instant(2*m.leaseTimeout()): // most losses of authority are brief
		return ""
	case left <= 0:
		return "; it will recover without them once all reachable members have waited as long"
	case m.trustsDirectory(now):
		return fmt.Sprintf("; it will recover without them in %v, or once DNS lists only nodes that answer",
			left.Round(time.Second))
	}
	return fmt.Sprintf("; it will recover without them in %v", left.Round(time.Second))
}

// Closed explains why limits that fail closed admit nothing, in a sentence to print after the
// node's name. It is empty unless this node belongs to a minority lineage.
func (m *Machine) Closed() string {
	missing := m.Apart()
	if missing == nil {
		return ""
	}
	missing = slices.DeleteFunc(missing, m.list.Has)
	return fmt.Sprintf("is running without %s, which may be cut off and still deciding, so limits with "+
		"on_unreachable: deny admit nothing: start them, or run `drossel members rm` for each that is permanently gone",
		joinNames(missing))
}

// joinNames formats IDs as an English list, abbreviating a long one.
func joinNames(ids []string) string {
	const maxNames = 5
	switch n := len(ids); {
	case n == 0:
		return "nobody"
	case n == 1:
		return ids[0]
	case n > maxNames:
		return strings.Join(ids[:maxNames], ", ") + fmt.Sprintf(" and %d more", n-maxNames)
	default:
		return strings.Join(ids[:n-1], ", ") + " and " + ids[n-1]
	}
}

// plural returns one if n is 1, and many otherwise.
func plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}
