package policy

// Unreachable is a limit's fallback for a check that cannot be decided in time, because the key's
// owner is down, slow, partitioned, or out of memory for new keys. Such decisions are Degraded.
// Checks that are decided with leased tokens need no fallback, and a cost above the burst is denied
// regardless.
//
// A policy's limits may have different fallbacks. If any is UnreachableDeny, the check is denied.
// Otherwise limits with UnreachableAllow are skipped, and the rest must all admit the check.
type Unreachable uint8

const (
	// UnreachableLocal lets each of N nodes admit 1/N of the rate and burst. Together they admit at
	// most the limit, or twice the limit while the owner still serves the nodes that can reach it.
	UnreachableLocal Unreachable = iota
	// UnreachableDeny fails closed, so the limit is never exceeded. DecidedBy is Timeout.
	UnreachableDeny
	// UnreachableAllow fails open. DecidedBy is Timeout unless another limit of the policy used its
	// local share.
	UnreachableAllow
)

var unreachables = []string{"local", "deny", "allow"}

// String returns the name used in YAML, or "unknown" for an invalid value.
func (u Unreachable) String() string {
	if int(u) < len(unreachables) {
		return unreachables[u]
	}
	return "unknown"
}
