package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const (
	customerBatch = 500
	// activeCustomers is how many customers, from the first on, send the load during an operation.
	activeCustomers = 1000
)

// A customerLedger sends the checks of numbered customers, and knows what their counts and bills
// must be. The first customers have API keys.
type customerLedger struct {
	t        *testing.T
	client   *web
	apiKeys  int
	accounts []customerAccount
}

type customerAccount struct {
	admitted int64
	// least and most bound the count. They equal admitted, unless a fallback has decided a check or a
	// crash has followed it.
	least, most int64
	unflushed   int64 // admitted by a node directly before its crash
}

func newCustomerLedger(t *testing.T, scale customerScale) *customerLedger {
	return &customerLedger{t, newWeb(t), scale.apiKeys, make([]customerAccount, scale.quotas)}
}

func (l *customerLedger) apiKeyFile() string {
	text := []byte("hash,user\n")
	for i := range l.apiKeys {
		text = fmt.Appendf(text, "%s,u%d\n", policy.HashKey(fmt.Sprint("sk-", i)), i)
	}
	return file(l.t, "keys.csv", string(text))
}

func customerCost(customer int) int64 { return int64(1 + customer%7) }

// check returns a decision for each customer, or fails the test and returns none.
func (l *customerLedger) check(d *daemon, customers []int, checkOnly bool) (decisions []answer) {
	checks := make([]object, len(customers))
	for i, c := range customers {
		checks[i] = object{"policy": "plan", "cost": customerCost(c)}
		if checkOnly {
			checks[i]["cost"] = 0
		}
		if c < l.apiKeys {
			checks[i]["attributes"] = object{"api_key": fmt.Sprint("sk-", c)}
		} else {
			checks[i]["key"] = fmt.Sprint("u", c)
		}
	}
	var out struct {
		Results []struct {
			Decision answer
			Error    object
		}
	}
	status, err := l.client.post(l.t.Context(), "http://"+d.http+"/v1/check_batch", object{"checks": checks}, &out)
	if err != nil || len(out.Results) != len(checks) {
		l.t.Errorf("%s answers a batch with status %d and %d results: %v", d.name, status, len(out.Results), err)
		return nil
	}
	for i, r := range out.Results {
		if !r.Decision.Allowed && !r.Decision.Degraded {
			l.t.Errorf("%s rejects customer %d: %+v %v", d.name, customers[i], r.Decision, r.Error)
			return nil
		}
		decisions = append(decisions, r.Decision)
	}
	return decisions
}

// consume sends one check for each of n consecutive customers.
func (l *customerLedger) consume(d *daemon, first, n int) {
	customers := make([]int, n)
	for i := range customers {
		customers[i] = first + i
	}
	for i, decision := range l.check(d, customers, false) {
		a, cost := &l.accounts[first+i], customerCost(first+i)
		if decision.Allowed {
			a.admitted += cost
			a.most += cost
		}
		if decision.Degraded { // it is charged later, and the owner may have charged it too
			a.most += cost
		} else {
			a.least += cost
		}
	}
}

// consumeBeforeCrash sends a batch that may be lost, for customers that get no other load.
func (l *customerLedger) consumeBeforeCrash(d *daemon) {
	l.consume(d, activeCustomers, customerBatch)
	for c := activeCustomers; c < activeCustomers+customerBatch; c++ {
		l.accounts[c].least -= customerCost(c)
		l.accounts[c].unflushed += customerCost(c)
	}
}

// underLoad sends up to 2,000 checks a second to a node while do runs.
func (l *customerLedger) underLoad(d *daemon, do func()) {
	const batch = 50
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	sending.Go(func() {
		ticks := time.NewTicker(25 * time.Millisecond)
		defer ticks.Stop()
		for first := 0; ctx.Err() == nil; first += batch {
			l.consume(d, first%activeCustomers, batch)
			<-ticks.C
		}
	})
	do()
}

// verifyCounts checks a sample of the customers. The first answer of each owner must be right.
func (l *customerLedger) verifyCounts(step string, d *daemon) {
	l.t.Helper()
	var pending []int
	exact := 0
	for c, a := range l.accounts {
		if c%(len(l.accounts)/2500) == 0 || c < activeCustomers+customerBatch && c%10 == 0 {
			pending = append(pending, c)
			if a.least == a.most {
				exact++
			}
		}
	}
	if exact < len(pending)/2 {
		l.t.Fatalf("%s: fallbacks have decided for %d of %d customers", step, len(pending)-exact, len(pending))
	}
	l.t.Logf("%s: %d of %d sampled counts must be exact", step, exact, len(pending))
	var wrong []string
	waitEvery(l.t, 100*time.Millisecond, "the owners to answer after "+step, func() bool {
		var degraded []int
		for customers := range slices.Chunk(pending, customerBatch) {
			for i, decision := range l.check(d, customers, true) {
				a, used := l.accounts[customers[i]], decision.Limit-decision.Remaining
				if decision.Degraded {
					degraded = append(degraded, customers[i])
				} else if used < a.least || used > a.most {
					wrong = append(wrong, fmt.Sprintf("u%d has %d at %s, want %+v", customers[i], used, decision.Node, a))
				}
			}
		}
		pending = degraded
		return len(pending) == 0
	})
	if len(wrong) > 0 {
		l.t.Fatalf("%s: %d counts are wrong: %q", step, len(wrong), wrong[:min(len(wrong), 5)])
	}
}

// verifyBill compares the usage events in the data directories with what each customer was admitted.
func (l *customerLedger) verifyBill(dirs []string) {
	l.t.Helper()
	args := []string{"meter", "verify", "--json"}
	for _, dir := range dirs {
		files, _ := filepath.Glob(filepath.Join(dir, "usage", "events", "*.jsonl"))
		args = append(args, files...)
	}
	out, exit := command{swift: true}.prepare(l.t.Context(), args...).Output() // a gap is exit code 1
	var report struct {
		Totals []struct {
			Subject string
			Value   int64 `json:",string"`
		}
		Gaps []struct {
			Data struct {
				AtMost int64 `json:"at_most,string"`
			}
		}
		Conflicts, Missing []string
	}
	if err := json.Unmarshal(out, &report); err != nil || len(report.Conflicts)+len(report.Missing) > 0 {
		l.t.Fatalf("meter verify: %v, %v; conflicts %q, missing %q", exit, err, report.Conflicts, report.Missing)
	}
	billed := make([]int64, len(l.accounts))
	for _, total := range report.Totals {
		c, err := strconv.Atoi(strings.TrimPrefix(total.Subject, "u"))
		if err != nil {
			l.t.Fatalf("a bill for %q", total.Subject)
		}
		billed[c] += total.Value
	}
	var admitted, lost, reported int64
	for c, a := range l.accounts {
		if billed[c] > a.admitted || billed[c] < a.admitted-a.unflushed {
			l.t.Fatalf("u%d is billed %d, want %+v", c, billed[c], a)
		}
		admitted += a.admitted
		lost += a.admitted - billed[c]
	}
	for _, gap := range report.Gaps {
		reported += gap.Data.AtMost
	}
	l.t.Logf("bill: %d admitted, %d lost in the crash, and a gap of at most %d reported", admitted, lost, reported)
	if lost > reported {
		l.t.Error("the gap does not cover the loss")
	}
}
