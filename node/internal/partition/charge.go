package partition

import (
	"context"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/ownership"
	"github.com/drossel-dev/drossel/transport"
)

// While the owner of a key can't be reached, other nodes admit checks by failure rules. Later they send the owner bills, which list what they
// have admitted. The bills of one process for one partition are numbered, and each is sent until it is confirmed. The owner remembers the number
// that it has charged last, and that number moves with the partition, so each bill is charged once, whoever the owner is by then.

// SendBill sends a bill of this process to the owner of its partition, which may be this node. It
// reports whether the bill is known to be charged. If not, send it again: it is charged only once.
func (e *Manager) SendBill(ctx context.Context, node string, b *transport.Bill) bool {
	// A peer has this node's name if a newer process has replaced it, so a refusal here is not final.
	if node == e.cfg.Name && e.machine != nil && e.ChargeBill(cluster.ProcessName(node, e.cfg.Boot), b) {
		return true
	}
	reply, err := billsCall.Ask(ctx, e.cfg.Peers, node, transport.AppendBill(nil, b))
	return err == nil && len(reply) == 1 && reply[0] == 1
}

// serveBills answers a transport.Settle call. The reply has one byte for each bill: 1 if it is charged, now or before, and 0 if this node does
// not decide for its partition.
func (e *Manager) serveBills(from transport.Hello, body []byte) ([]byte, error) {
	bills, err := transport.DecodeBills(body)
	if err != nil {
		return nil, err
	}
	reply := make([]byte, len(bills))
	for i := range bills {
		if bills[i].Partition >= len(e.partitions) {
			return nil, fmt.Errorf("%w: a bill for partition %d of %d", ownership.ErrMessage, bills[i].Partition, len(e.partitions))
		}
		if e.ChargeBill(cluster.ProcessName(from.ID, from.Boot), &bills[i]) {
			reply[i] = 1
		}
	}
	return reply, nil
}

// ChargeBill charges a bill to the buckets that it lists, unless it was charged before. It is false if this node does not decide for the
// partition.
func (e *Manager) ChargeBill(debtor string, b *transport.Bill) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.decides(b.Partition) {
		return false
	}
	if !e.tables[owned].Ledgers[b.Partition].Bills.Apply(debtor, b.Seq) {
		return true
	}
	groups := make(map[uint32]*table.Group)
	for _, l := range b.Limits {
		if group, err := e.cfg.Limits.InternFor(l.Limits, l.Version, l.Entry); err == nil {
			groups[l.Ref] = group
			defer group.Release()
		}
	}
	now := e.clock.Now()
	var charged []table.Repeat
	for _, d := range b.Debts {
		if group := groups[d.Limits]; group != nil && len(d.Costs) == len(group.Limits()) {
			charged = append(charged, table.Repeat{ID: d.ID, Limits: group.Limits(), Costs: d.Costs})
			if err := e.owned.Debit(b.Partition, d.ID, group, now, slices.Max(d.Costs), d.Costs...); err != nil {
				e.log.Warn("usage that another node has admitted by a failure rule could not be charged to its bucket; "+
					"if the table is full, raise TableBytes (--table-bytes)", "error", err)
			}
		}
	}
	e.merger.NoteBill(b.Partition, debtor, b.Seq, charged)
	return true
}
