package bucket

// Algorithm selects how a limit counts. The zero value is TokenBucket.
type Algorithm uint8

const (
	// TokenBucket refills Count tokens per Per, up to Burst.
	TokenBucket Algorithm = iota
	// Pacer spaces requests at a constant rate of Count per Per, like a leaky bucket queue. An
	// admitted request is told how long to wait for the requests ahead of it.
	Pacer
	// SlidingWindow admits at most Burst in any interval of length Per. It is exact up to
	// MaxLogged, and admits up to 1/17 less above that.
	SlidingWindow
	// FixedWindow admits Burst in each window of length Per. Windows are aligned to Unix time, so
	// they are the same for all keys.
	FixedWindow
	// FirstHitWindow admits Burst in a window of length Per that starts with a key's first request.
	FirstHitWindow
	// CalendarWindow admits Burst in each minute, hour, day, week, month or year of a time zone.
	CalendarWindow
)

var algorithms = []string{"token_bucket", "pacer", "sliding_window", "fixed_window", "first_hit_window", "calendar"}

// String returns the name used in YAML, or "unknown" for an undefined value.
func (a Algorithm) String() string {
	if int(a) < len(algorithms) {
		return algorithms[a]
	}
	return "unknown"
}

// Lends reports whether tokens of the algorithm can be leased. Pacers and sliding windows have no
// boundary at which leased tokens lose their value, and a first-hit window has none until its first
// request.
func (a Algorithm) Lends() bool { return a == TokenBucket || a == FixedWindow || a == CalendarWindow }

// OwnerLoss selects the level of a bucket after its owner has failed and another node has taken
// over.
type OwnerLoss uint8

const (
	// LossReplica continues from the replica. Usage that had not been replicated may be admitted
	// again. A bucket without a replica starts full.
	LossReplica OwnerLoss = iota
	// LossEmpty starts empty, and allows for leases that the replica did not know of. Nothing is
	// admitted twice, and at most one burst is lost.
	LossEmpty
	// LossFull starts full. Nothing is lost, and at most one burst is admitted twice.
	LossFull
)

var losses = []string{"replica", "empty", "full"}

// String returns the name used in YAML, or "unknown" for an undefined value.
func (l OwnerLoss) String() string {
	if int(l) < len(losses) {
		return losses[l]
	}
	return "unknown"
}
