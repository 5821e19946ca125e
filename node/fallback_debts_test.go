package node

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/ownership"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// spread waits until each node owns some partitions, and agrees with the others.
func spread(t testing.TB, nodes []*Node) {
	t.Helper()
	waitFor(t, "the partitions to be spread", func() bool {
		for _, n := range nodes {
			if n.Stats().OwnedPartitions < n.cfg.Ring.Partitions/(2*len(nodes)) {
				return false
			}
		}
		return true
	})
	settled(t, nodes)
}

func soon(_ int, c *Config) { c.Settle = 20 * time.Millisecond }

// owe records a debt at one node, as its fallback would.
func owe(t testing.TB, n *Node, req policy.Request, tokens int64) {
	t.Helper()
	k := locate(t, n, planOf(t, n, req.Policy), &req)
	n.engine.Debts.Add(k.Partition, k.ID, k.Plan.Group, tokens, nil)
}

func remaining(t testing.TB, n *Node, req policy.Request) int64 {
	t.Helper()
	req.CheckOnly = true
	return check(t, n, req).Remaining
}

// TestDebtsAreCharged: what a failure rule has admitted at one node is subtracted from the bucket, wherever that is.
func TestDebtsAreCharged(t *testing.T) {
	machine.Sweep(t)
	nodes := realCluster(t, 2, soon)
	spread(t, nodes)
	for _, owner := range nodes {
		for _, debtor := range nodes {
			req := policy.Request{Policy: "api", Key: "owned by " + owner.Name()}
			for i := 0; nodes[0].ownerOf(t, req) != owner.Name(); i++ {
				req.Key += "."
			}
			before := remaining(t, owner, req)
			owe(t, debtor, req, 3)
			waitFor(t, "the debt to be settled", func() bool { return debtor.Stats().DebtsOpen == 0 })
			if after := remaining(t, owner, req); after != before-3 {
				t.Errorf("a debt of 3 at %s to %s: %d remaining, were %d", debtor.Name(), owner.Name(), after, before)
			}
		}
	}
}

// ownerOf returns who decides a request.
func (n *Node) ownerOf(t testing.TB, req policy.Request) string {
	t.Helper()
	req.CheckOnly = true
	return check(t, n, req).Node
}

// TestBillIsChargedOnce: the same bill again is not charged again, not even by the next owner of the partition.
func TestBillIsChargedOnce(t *testing.T) {
	machine.Heavy(t)
	nodes := realCluster(t, 1, soon)
	first := nodes[0]
	req := policy.Request{Policy: "api", Key: "ann"}
	h := planOf(t, first, "api")
	q := locate(t, first, h, &req)
	bill := protocol.DebtReport{
		Partition: q.Partition, Seq: 7, Limits: []protocol.LimitsBody{{Limits: h.Group.Limits()}},
		Debts: []protocol.Debt{{ID: q.ID, Costs: []int64{4}}},
	}
	charge := func(n *Node) {
		t.Helper()
		if !n.parts.ChargeDebts("elsewhere#1", &bill) {
			t.Fatalf("%s does not decide for the partition", n.Name())
		}
	}
	charge(first)
	charge(first)
	if left := remaining(t, first, req); left != 6 {
		t.Fatalf("%d remaining after a bill of 4 came twice, want 6", left)
	}
	second := start(t, Config{
		Name: "n2", Gossip: "127.0.0.1:0", Join: []string{first.GossipAddr()}, Policies: policies(t), Deadline: 10 * time.Second,
		Settle: 20 * time.Millisecond,
	})
	settled(t, []*Node{first, second})
	if err := first.Leave(ctx); err != nil {
		t.Fatal(err)
	}
	if owner := second.ownerOf(t, req); owner != "n2" {
		t.Fatalf("%s decides after the move, want n2", owner)
	}
	charge(second)
	if left := remaining(t, second, req); left != 6 {
		t.Errorf("%d remaining after the bill came again at the next owner, want 6", left)
	}
	bill.Seq++
	charge(second)
	if left := remaining(t, second, req); left != 2 {
		t.Errorf("%d remaining after another bill, want 2", left)
	}
	charge(second)
	bill.Seq++
	bill.Debts[0].Costs = []int64{bucket.MaxTokens}
	charge(second)
	if d := check(t, second, req); d.Allowed || d.RetryAfter > 2*time.Hour {
		t.Errorf("after a debt of everything: %+v, want denied, and no deeper than minus the burst", d)
	}
}

// TestNonOwnerRejectsBill checks that a node charges nothing for a partition that it does not own, and reports
// that.
func TestNonOwnerRejectsBill(t *testing.T) {
	machine.Sweep(t)
	nodes := realCluster(t, 2, soon)
	spread(t, nodes)
	n := nodes[0]
	v := n.cl.View()
	for part := range v.Route {
		if v.Owner(part) != v.Self {
			if n.parts.ChargeDebts("x#1", &protocol.DebtReport{Partition: part, Seq: 1}) {
				t.Fatalf("%s charged a bill for partition %d, which it does not own", n.Name(), part)
			}
			break
		}
	}
	if _, err := n.cl.Answer(protocol.Hello{ID: "x"}, protocol.Settle, protocol.AppendDebtReport(nil, &protocol.DebtReport{Partition: 60_000})); err == nil {
		t.Error("a bill for a partition that there is not was taken")
	}
	if _, err := n.cl.Answer(protocol.Hello{ID: "x"}, protocol.Settle, []byte{1}); err == nil {
		t.Error("a bill that was cut short was taken")
	}
}

// stall holds the partitions of a node locked until the function that it returns is called.
func stall(n *Node) (release func()) {
	held, done := make(chan struct{}), make(chan struct{})
	go n.parts.Read(func(bucket.Instant, *ownership.Machine) { close(held); <-done })
	<-held
	return func() { close(done) }
}
