package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

// fewPartitions leave more of a busy machine to heartbeats.
const fewPartitions = 101

// TestStatusOfOwnership sees what three nodes tell about who owns what, and then kills one.
func TestStatusOfOwnership(t *testing.T) {
	machine.Sweep(t)
	nodes := realCluster(t, 3, func(_ int, c *Config) {
		c.Settle, c.Ring.Partitions = 100*time.Millisecond, fewPartitions
	})
	asked, dead := nodes[0], nodes[2]
	var wrong string
	defer func() {
		if t.Failed() {
			t.Log(wrong)
		}
	}()
	waitFor(t, "copies of everything", func() bool {
		open, copied := 0, true
		wrong = ""
		for _, n := range nodes {
			o := n.Stats().Ownership
			wrong += fmt.Sprintf("%s: %+v\n", n.Name(), o)
			open += o.Open
			copied = copied && o.Uncopied == 0 && o.Lag == 0
		}
		return open == fewPartitions && copied
	})

	waitFor(t, "all to be well", func() bool { // others may be silent for a moment, on a machine with other work
		wrong = unlikeWhole(asked, nodes)
		return wrong == ""
	})
	ringOf(t, asked, 3)

	if err := dead.Close(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the others to have taken over", func() bool {
		return nodes[0].Stats().Ownership.Open+nodes[1].Stats().Ownership.Open == fewPartitions
	})
	waitFor(t, "the dead one to be dead", func() bool {
		m := asked.Members(ctx)[2]
		wrong = fmt.Sprintf("%+v", m)
		return m.ID == "n3" && m.State == "lost" && m.Listed && !m.Acknowledges && m.Status == nil && m.Error != "" &&
			m.HeardSecs != nil && *m.HeardSecs > 0.2 && m.AcknowledgedSecs != nil
	})
	minted, lost := uint64(0), uint64(0)
	for _, n := range nodes[:2] {
		o := n.Stats().Ownership
		minted, lost = minted+o.Minted, lost+o.Losses
		if o.Blank > o.Minted || o.Words == 0 || o.WordBytes == 0 ||
			o.SentBytes == 0 {
			t.Errorf("%+v", o)
		}
	}
	if minted == 0 || lost == 0 {
		t.Errorf("%d partitions taken over, the loss of %d confirmed", minted, lost)
	}
	if last := asked.Ring().Moves.Last; len(last) == 0 || last[0].AgoSecs > 60 {
		t.Errorf("%+v", last)
	}
	if err := asked.ForgetMemberContext(access.WithWho(ctx, access.Who{Token: "ops", Address: "192.0.2.1:9", Reason: "burnt"}), "n3"); err != nil {
		t.Fatal(err)
	}
	records, err := asked.audit.Read(time.Time{}, MaxAudit)
	if last := records[len(records)-1]; err != nil || last.Action != "member.forget" || last.Name != "n3" || last.Token != "ops" || last.Reason != "burnt" {
		t.Errorf("%+v, %v, want who has had n3 forgotten", last, err)
	}
	settled(t, nodes[:2])
	ringOf(t, asked, 2)
	if list := asked.Members(ctx); len(list) != 2 && list[2].State != "guest" { // gossip may know it for a while
		t.Errorf("%+v", list[2])
	}
}

// unlikeWhole says what a node tells about the members of a cluster that is whole, and should not.
func unlikeWhole(asked *Node, nodes []*Node) string {
	list := asked.Members(ctx)
	held := 0
	for i, m := range list {
		s := m.Status
		if s == nil || m.ID != nodes[i].Name() || m.State != "active" || !m.Listed || !m.Acknowledges || m.Self != (i == 0) ||
			m.Peer != nodes[i].PeerAddr() || (m.HeardSecs == nil) != m.Self || (m.AcknowledgedSecs == nil) != m.Self ||
			m.Error != "" {
			return fmt.Sprintf("%+v", m)
		}
		if s.AuthoritySecs == nil || *s.AuthoritySecs <= 0 || s.Waits != "" || s.Incarnation < nodes[i].cl.Boot || s.State != "active" ||
			s.Members != len(nodes) || s.RingPartitions != fewPartitions || s.Copies == 0 {
			return fmt.Sprintf("%+v", *s)
		}
		held += s.Partitions
	}
	if len(list) != len(nodes) || held != fewPartitions {
		return fmt.Sprintf("%d members hold %d partitions", len(list), held)
	}
	return ""
}

// ringOf waits until a node tells what it should about a cluster in which all is where it should be.
func ringOf(t *testing.T, n *Node, members int) {
	t.Helper()
	var wrong string
	defer func() {
		if t.Failed() {
			t.Log(wrong)
		}
	}()
	waitFor(t, "all to be where it should be", func() bool {
		wrong = unlikeSettled(n.Ring(), n.Partitions(), n.Name(), members)
		return wrong == ""
	})
}

// unlikeSettled says what a node tells about partitions, and should not when all is where it should be.
func unlikeSettled(r RingStatus, all []PartitionStatus, name string, members int) string {
	placed, copies := 0, 0
	for _, m := range r.Members {
		next := 0
		for id, k := range m.FailsOver {
			if id != m.ID {
				next += k
			}
		}
		if m.Placed == 0 || m.Partitions != m.Placed || m.Share != float64(m.Partitions)/fewPartitions || next != m.Placed || m.Peer == "" ||
			(m.Copies > 0) == (m.ID == name) {
			return fmt.Sprintf("%+v", m)
		}
		placed, copies = placed+m.Placed, copies+m.Copies
	}
	h := r.Here
	if len(r.Members) != members || r.Partitions != fewPartitions || placed != fewPartitions || h == nil || copies != h.Copies ||
		h.Claimed+h.Frozen+h.Unclaimed+h.Uncopied != 0 || h.LowestTerm < 1 || h.HighestTerm < h.LowestTerm {
		return fmt.Sprintf("%+v, here %+v", r, h)
	}
	if m := r.Moves; m.Given > 0 && (m.MaxSecs <= 0 || m.MedianSecs <= 0 || m.MedianSecs > m.MaxSecs) || len(m.Last) == 0 {
		return fmt.Sprintf("%+v", m)
	}
	here := make(map[string]int)
	for i, p := range all {
		here[p.Here]++
		if p.Partition != i || p.Owner != p.Placed || p.Term == 0 ||
			p.Here == "open" && (p.Owner != name || p.CopyAt == "" || p.Last == nil) || p.Here == "copy" && p.CopyAt != name {
			return fmt.Sprintf("%+v", p)
		}
	}
	if here["open"] != h.Open || here["copy"] != h.Copies {
		return fmt.Sprintf("%v, want %+v", here, h)
	}
	return ""
}

// TestStatusOfUnjoinedNode checks that a node that finds no other node reports this in its status and its log.
func TestStatusOfUnjoinedNode(t *testing.T) {
	n := start(t, Config{
		Name: "a", Gossip: "127.0.0.1:0", Join: []string{machine.ClosedAddr(t)}, Policies: policies(t),
		JoinTimeout: time.Millisecond,
	})
	list := n.Members(ctx)
	if len(list) != 1 || !list[0].Self || list[0].Listed || list[0].State != "guest" || list[0].Peer == "" {
		t.Errorf("%+v", list)
	}
	s := n.Status()
	if s.State != "guest" || !strings.HasPrefix(s.Waits, "has not found any other node: ") || s.AuthoritySecs == nil || *s.AuthoritySecs != 0 {
		t.Errorf("%+v", s)
	}
	if h := n.Ring().Here; h == nil || h.Unclaimed != 1021 || h.LowestTerm != 0 {
		t.Errorf("%+v", h)
	}
}

// TestStatusOfStaticMembers checks that the status of a static cluster lists all members, and omits the
// ownership protocol.
func TestStatusOfStaticMembers(t *testing.T) {
	nodes := startCluster(t, new(mem.Network), 2, nil)
	waitFor(t, "an answer", func() bool { return nodes[0].Members(ctx)[1].Status != nil })
	for _, m := range nodes[0].Members(ctx) {
		if !m.Listed || !m.Acknowledges || m.State != "active" || m.HeardSecs != nil || m.Status.AuthoritySecs != nil ||
			m.Status.Waits != "" {
			t.Errorf("%+v, %+v", m, m.Status)
		}
	}
	r, counts := nodes[0].Ring(), make(map[string]int)
	for _, p := range nodes[0].Partitions() {
		counts[p.Owner]++
		if p.Owner != p.Placed || p.Here != "" || p.Last != nil {
			t.Fatalf("%+v", p)
		}
	}
	for _, m := range r.Members {
		if m.Partitions != m.Placed || m.Partitions != counts[m.ID] || m.FailsOver["n1"]+m.FailsOver["n2"] != m.Placed {
			t.Errorf("%+v, %v", m, counts)
		}
	}
	if r.Here != nil || r.Moves != nil || nodes[0].Stats().Ownership.Words != 0 {
		t.Errorf("%+v", r)
	}
}

// TestLag: while nobody takes a copy of what has changed, that is seen.
func TestLag(t *testing.T) {
	machine.Sweep(t)
	nodes := realCluster(t, 2, func(_ int, c *Config) { c.Ring.Partitions = fewPartitions })
	waitFor(t, "copies of everything", func() bool {
		o := nodes[0].Stats().Ownership
		return o.Uncopied == 0 && o.Lag == 0 && o.Snapshots == 0
	})
	key := keyOwnedBy(t, nodes[0], "k")
	release := stall(nodes[1]) // n2 answers nothing
	check(t, nodes[0], policy.Request{Policy: "api", Key: key})
	waitFor(t, "a lag", func() bool {
		o := nodes[0].Stats().Ownership
		return o.Lag > 50*time.Millisecond && o.Snapshots > 0
	})
	release()
	waitFor(t, "the copy", func() bool { return nodes[0].Stats().Ownership.Lag == 0 })
}

func TestQuantile(t *testing.T) {
	h := Histogram{Count: 2, Max: time.Minute, Buckets: map[time.Duration]uint64{1 << 14: 1}}
	if median, most := h.Quantile(0.5), h.Quantile(1); median != 1<<14 || most != time.Minute {
		t.Errorf("median %v and maximum %v of %+v", median, most, h)
	}
}
