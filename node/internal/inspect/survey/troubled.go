package survey

import (
	"cmp"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/overview"
)

const (
	// ReportedTroubled is the number of keys that a node reports for each kind of trouble.
	ReportedTroubled = 15
	shownForwarded   = 5
	// minForwarded omits the keys that are too slow to burden an owner, or to be estimated from a sample.
	minForwarded = 1000
)

func undecided(k *Key) int64   { return k.Errors + k.Fallbacks }
func failedCalls(k *Key) int64 { return k.FailedCalls }

func forwarded(k *Key) int64 {
	if k.Forwarded < minForwarded {
		return 0
	}
	return k.Forwarded
}

// MergeTroubled sums the troubled keys of all reports, and returns those that may be shown.
func MergeTroubled(reports []*Report) []Key {
	var all []Key
	for _, r := range reports {
		all = append(all, r.Troubled...)
	}
	type identity struct {
		id    bucket.ID
		owner string
	}
	all = sumBy(all, func(k *Key) identity { return identity{k.ID, k.Owner} })
	return topBy(all, ReportedKeys, undecided, failedCalls, forwarded)
}

// AddTroubled ranks the result of MergeTroubled, once the names of its keys are known. One name can have
// several IDs.
func AddTroubled(o *overview.Overview, keys []Key) {
	for i := range keys {
		k := &keys[i]
		k.Hash = Hash(k.ID)
		k.Key.Key = cmp.Or(Readable(k.Key.Key), k.Hash)
	}
	keys = sumBy(keys, func(k *Key) [3]string { return [...]string{k.Policy, k.Key.Key, k.Owner} })
	failing := topBy(keys, shownKeys, undecided, failedCalls)
	for _, k := range topBy(failing, len(failing), func(k *Key) int64 { return undecided(k) + failedCalls(k) }) {
		o.FailingKeys = append(o.FailingKeys, k.Key)
	}
	for _, k := range topBy(keys, shownForwarded, forwarded) {
		o.ForwardedKeys = append(o.ForwardedKeys, k.Key)
	}
}

func sumBy[T comparable](all []Key, identity func(*Key) T) (sums []Key) {
	index := make(map[T]int)
	for i := range all {
		k := &all[i]
		at, ok := index[identity(k)]
		if !ok {
			index[identity(k)] = len(sums)
			sums = append(sums, *k)
			continue
		}
		sum := &sums[at]
		sum.Key.Key = cmp.Or(sum.Key.Key, k.Key.Key)
		sum.Errors += k.Errors
		sum.Fallbacks += k.Fallbacks
		sum.FailedCalls += k.FailedCalls
		sum.Forwarded += k.Forwarded
	}
	return sums
}

// topBy returns up to limit keys for each figure, largest first. It reorders all.
func topBy(all []Key, limit int, figures ...func(*Key) int64) (top []Key) {
	for _, figure := range figures {
		slices.SortFunc(all, func(a, b Key) int {
			return cmp.Or(cmp.Compare(figure(&b), figure(&a)), cmp.Compare(a.ID.Hi, b.ID.Hi))
		})
		n := 0
		for n < min(limit, len(all)) && figure(&all[n]) > 0 {
			n++
		}
		top = append(top, all[:n]...)
		all = all[n:]
	}
	return top
}
