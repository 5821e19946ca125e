package bucket

// creditMark is the upper half of the tag of every credit limit. Stored balances depend on it.
const creditMark = 0x63726564

// CreditTag returns the Tag of a credit limit, given a hash of its name.
func CreditTag(hash uint64) uint64 { return creditMark<<32 | hash&(1<<32-1) }

// IsCredit reports whether l is a prepaid balance: a token bucket that never refills, and that resets skip.
// Its tag tells, so that this is still known when its policy is gone.
func (l *Limit) IsCredit() bool {
	return l.Tag>>32 == creditMark && l.Algorithm == TokenBucket && l.Count == 0
}
