package lease

const (
	model      = "TestModel/"
	refillLoop = "			l.fill(g, l.nextExpiry)\n			l.expire(g, l.nextExpiry)\n"
	closes     = "!p.alive(now) || p.held != 0 || p.waiting"
	commits    = "func (p *Holder) Commit(now bucket.Instant, h Hold) bool {\n"
	burns      = "return bucket.Instant(ttl + ttl/driftDivisor)"
)

// mutants break one rule each. Ledger lists the invariants.
var mutants = []mutant{
	{"a lease outlives its window", "TestWindowEdge", []edit{
		{"owner.go", "return HoldLife(g, now, TTL)", "return TTL"},
	}},
	// The ledger.
	{"naive refill cap", model + "lease", []edit{
		{"ledger.go", "g.Refill(now, l.outstanding)", "g.Refill(now, 0)"},
	}},
	{"refund at expiry", model + "lease", []edit{
		{"ledger.go", refillLoop, `			l.fill(g, l.nextExpiry)
			before := l.outstanding
			l.expire(g, l.nextExpiry)
			for j := range g.States {
				g.States[j].Tokens += before - l.outstanding
			}
`},
	}},
	{"refill looked at late", model + "late", []edit{
		{"ledger.go", refillLoop, "			l.expire(g, l.nextExpiry)\n"},
	}},
	{"expiry before the holder's deadline", model + "lease", []edit{
		{"ledger.go", burns, "return bucket.Instant(ttl - ttl/3)"},
	}},
	{"no allowance for slow clocks", "TestLedger/I6", []edit{
		{"ledger.go", burns, "return bucket.Instant(ttl)"},
	}},
	{"a renewal that the ledger does not extend", model + "lease", []edit{
		{"ledger.go", "e.expires = max(e.expires, now+ownerTTL(ttl))", `if e.expires == 0 {
		e.expires = now + ownerTTL(ttl)
	}`},
	}},
	{"return without ledger check", model + "lease", []edit{
		{"ledger.go", "e.holder == holder && e.lease == id", "e.holder == holder"},
	}},
	{"return of more than was lent", "TestLedger/I5", []edit{
		{"ledger.go", "returned > 0 && returned <= e.left", "returned > 0"},
	}},
	{"grant not idempotent at the owner", model + "lease", []edit{
		{"ledger.go", "		case r.Number == e.number:\n			return &e.answer, true\n", ""},
	}},
	{"an older request is answered", model + "lease", []edit{
		{"ledger.go", "		case r.Number.before(e.number):\n			return nil, false\n", ""},
	}},
	{"lease id chosen by the holder", model + "lease", []edit{
		{"ledger.go", "l.Last.Number++", "l.Last.Number = r.Number.Seq"},
	}},
	{"delta reports instead of cumulative", model + "renewals", []edit{
		{"ledger.go", "spent := r.Spent - e.spent", "spent := r.Spent"},
	}},
	{"a grant debits one state only", model + "group", []edit{
		{"ledger.go", "	g.Lend(tokens)\n", "	(&bucket.Group{Limits: g.Limits[:1], States: g.States[:1]}).Lend(tokens)\n"},
	}},
	{"what was not spent of a state comes back twice", model + "group", []edit{
		{"ledger.go", "			e.under[j] = r.Under[j]\n", ""},
	}},

	// The holder.
	{"holder deadline from receipt", model + "lease", []edit{
		{"holder.go", "p.deadline = p.sent + bucket.Instant(a.TTL)", "p.deadline = now + bucket.Instant(a.TTL)"},
	}},
	{"holder deadline from a resend", model + "crash", []edit{
		{"holder.go", "	epoch   uint64 ", "	seen    bucket.Instant\n	epoch   uint64 "},
		{"holder.go", "alive(now bucket.Instant) bool {", "alive(now bucket.Instant) bool {\n	p.seen = now\n	"},
		{"holder.go", "Again() Request {\n", "Again() Request {\n	p.sent = p.seen\n"},
	}},
	{"grant not idempotent at the holder", model + "lease", []edit{
		{"holder.go", "if !p.waiting || a.Number", "if a.Number"},
	}},
	{"an answer to an older request is taken", model + "answers", []edit{
		{"holder.go", "!p.waiting || a.Number != p.asked ||", "!p.waiting ||"},
	}},
	{"a late answer reviving a dead cache", model + "cache", []edit{
		{"holder.go", "	case now >= p.deadline:", "	case false:"},
	}},
	{"a hold that outlives its lease", model + "cache", []edit{
		{"holder.go", "	p.left, p.held = 0, 0\n	p.generation++\n", "	p.left, p.held = 0, 0\n"},
	}},
	{"accept lower epoch", "TestHolder/I7", []edit{
		{"holder.go", "|| a.Lease.Epoch < p.epoch && a.Lease != (ID{})", ""},
	}},
	{"return with a hold in flight", model + "cache", []edit{
		{"holder.go", closes, "!p.alive(now) || p.waiting"},
	}},
	{"renewal crossing a return", model + "lease", []edit{
		{"holder.go", closes, "!p.alive(now) || p.held != 0"},
	}},
	{"cache put-back after report", model + "cache", []edit{
		{"holder.go", "Spent: p.spent, Under: slices.Clone", "Spent: p.spent + p.held, Under: slices.Clone"},
	}},
	{"commit after the life of a cache's hold", model + "cache", []edit{
		{"holder.go", commits + "	if !p.alive(now) || ", commits + "	if "},
	}},
	{"a cache takes the first of the costs", model + "group", []edit{
		{"holder.go", "costs, slices.Max(costs)}", "costs, costs[0]}"},
	}},

	// Holds at the owner, and settlements.
	{"hold not in O", model + "several", []edit{
		{"hold.go", "	l.outstanding += h.cost\n", ""},
		{"hold.go", "	l.outstanding -= l.holds[i].cost\n", ""},
	}},
	{"an owner's hold takes the first of the costs from all states", model + "vectors", []edit{
		{"hold.go", "g.TakeEach(now, 0, costs)", "g.Take(now, costs[0])"},
	}},
	{"commit after the life of an owner's hold", model + "several", []edit{
		{"hold.go", "return now < p.Sent+bucket.Instant(p.Life)", "return true"},
	}},
	{"hold expiry that puts back", model + "several", []edit{
		{"ledger.go", "			l.burned += l.holds[i].cost\n", `			for j, cost := range l.holds[i].costs {
				g.States[j].Tokens += cost
			}
`},
	}},
	// The ledger's caller cuts lives; in the model that is the model.
	{"hold cut at a window edge unknown to the coordinator", model + "edge", []edit{
		{"owner_moves_test.go", "c.answers |= 1 << life", "c.answers |= 1 << w.life"},
	}},
	{"a settlement applied twice", model + "settle", []edit{
		{"hold.go", "func(s settlement) bool { return s.id == id }", "func(s settlement) bool { return false }"},
	}},
	{"a settlement above the capacity", model + "settle", []edit{
		{"hold.go", "g.Limits[j].Burst - l.outstanding - s.Tokens", "g.Limits[j].Burst - s.Tokens"},
	}},

	// A group that moves.
	{"a lease left behind when the group moves", model + "moved", []edit{
		{"encode.go", "		l.entries = append(l.entries, e)\n", ""},
	}},
	{"a hold left behind when the group moves", model + "moved-checks", []edit{
		{"encode.go", "		l.holds = append(l.holds, h)\n", ""},
	}},
	{"a settlement forgotten when the group moves", model + "moved-checks", []edit{
		{"encode.go", "		l.settled = append(l.settled, settlement{", "		_ = append(l.settled, settlement{"},
	}},
	{"a lease that burns at once when the group moves", model + "moved", []edit{
		{"encode.go", "	l.nextExpiry = l.earliestExpiry()\n", "	for i := range l.entries {\n		l.entries[i].expires = now\n	}\n"},
	}},
	{"an answer forgotten when the group moves", model + "moved", []edit{
		{"encode.go", "	e.answer = Answer{Number: e.number, Lease: e.lease, Tokens: r.UpTo(bucket.MaxTokens),",
			"	r.UpTo(bucket.MaxTokens)\n	e.answer = Answer{Number: e.number, Lease: e.lease,"},
	}},
	{"what was not spent of a state forgotten when the group moves", model + "moved-group", []edit{
		{"encode.go", "			e.under[j] = r.UpTo(math.MaxInt64)\n", "			e.under[j] = 0 * r.UpTo(math.MaxInt64)\n"},
	}},
	{"a reserve that can be named", "TestReserve", []edit{
		{"encode.go", "		return orphan(e.left, e.expires)\n", "		return e\n"},
	}},

	// Sizing.
	{"deny when lending is exhausted", "TestDeny", []edit{
		{"owner.go", "g.Look(now, 1); !d.Allowed {", "g.Look(now, 1); true {"},
	}},
	{"the tail of a quota is leased", "TestTailIsNotLeased", []edit{
		{"size.go", "l.aboveTail(g, now, 1) / 2", "l.aboveTail(g, now, 0) / 2"},
	}},
	{"recall without pause", "TestRecall", []edit{
		{"recall.go", "	if ahead(now, l.recall.notBefore) {", "	if false {"},
	}},

	// Clients.
	{"no client is sent away", "TestSendAway", []edit{
		{"clients.go", "l.calls.at(now).Checks <= crowdedCalls", "true"},
	}},
	{"a node has one share, however many clients ask it", "TestSendAway", []edit{
		{"requesters.go", "*float64(1+l.crowd.redirected[self.name])", ""},
	}},
	{"a client needs the demand of a node", "TestClientThreshold", []edit{
		{"clients.go", "minClientChecks = 4", "minClientChecks = MinChecks"},
	}},
	{"a client is believed what it holds", "TestClientHoldsFourParts", []edit{
		{"clients.go", "limit-l.Held(r.name)", "limit"},
	}},
	{"shares are computed for a few", "TestCrowdWaits", []edit{
		{"owner.go", "requesterLimit = 8192", "requesterLimit = crowdThreshold + 1"},
	}},
	{"no long denials", "TestLongDenials", []edit{
		{"clients.go", "r.client == nil || l.crowd == nil {", "true {"},
	}},
	{"turns are not firm", "TestClientTurns", []edit{
		{"clients.go", "if l.isEarly(now, r, cost) {", "if false {"},
	}},
}
