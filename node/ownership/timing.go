package ownership

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// minHeartbeat is the heartbeat interval of a small cluster. In a large cluster the interval is
	// heartbeatPerMember times the number of members, which keeps each node's traffic constant.
	minHeartbeat       = 100 * time.Millisecond
	heartbeatPerMember = 2 * time.Millisecond
	// fenceBeats is the length of a fence, in heartbeat intervals.
	fenceBeats = 4
	// claimTimeout is how long an heir has to claim its partition before another heir may be named.
	// It also bounds the other steps of the protocol that can stall, such as a Paxos proposal.
	claimTimeout = time.Second
	// copiesTimeout is how long an heir waits for members to report their copies.
	copiesTimeout = 60 * time.Millisecond
	// noCopyTimeout replaces copiesTimeout while the heir knows of no copy at all.
	noCopyTimeout = claimTimeout / 2

	// These are the intervals at which unanswered requests are repeated.
	askInterval     = 50 * time.Millisecond
	copiesInterval  = 10 * time.Millisecond
	prepareInterval = 30 * time.Millisecond
	joinInterval    = 100 * time.Millisecond
	// electorateInterval is how often the members of a minority lineage exchange their electorate.
	electorateInterval = time.Second
	minHeartbeatGap    = time.Millisecond // between heartbeats that are sent ahead of schedule
	// recentBeats is for how many heartbeat intervals a member may be silent and still be named
	// heir.
	recentBeats = 2
	// awayFences is after how many fences of silence a member is left out of the placement.
	awayFences = 3
	// maxMoves limits the concurrent outgoing transfers of a node.
	maxMoves = 16
)

// HeartbeatInterval returns the time between heartbeats in a cluster of n members.
func HeartbeatInterval(n int) time.Duration {
	return max(minHeartbeat, time.Duration(n)*heartbeatPerMember)
}

// Fence returns the duration of the authority lease in a cluster of n members. It is counted from
// the sending of the acknowledged heartbeat.
func Fence(n int) time.Duration { return fenceBeats * HeartbeatInterval(n) }

// withDrift returns how long to wait until d has certainly passed on another node's clock. It adds
// 2.1 %, because two clocks that are each off by 1 % can differ by 2.02 %.
func withDrift(d time.Duration) bucket.Instant { return bucket.Instant(d + d/1000*21) }
