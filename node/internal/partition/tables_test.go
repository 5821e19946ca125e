package partition

import (
	"testing"
)

// TestBillsMoveWithBuckets: the record of charged debts goes where the partition goes.
func TestBillsMoveWithBuckets(t *testing.T) {
	e := newManager(t, nil, nil)
	e.tables[incoming].Ledgers[1].Debts.Apply("a", 3)
	e.tables[owned].Ledgers[1].Debts.Apply("old", 1)
	e.tables.move(1, incoming, owned)
	if got := e.tables[owned].Ledgers[1].Debts; len(got) != 1 || got[0].Debtor != "a" || got[0].Seq != 3 {
		t.Errorf("the owned table has %v, want bill 3 of a alone", got)
	}
	if got := e.tables[incoming].Ledgers[1].Debts; got != nil {
		t.Errorf("the incoming table still has %v", got)
	}
	if e.tables.clear(1, owned); e.tables[owned].Ledgers[1].Debts != nil {
		t.Error("a partition that was removed has bills")
	}
}
