package inspect

import (
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/record"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/topkeys"
	"github.com/drossel-dev/drossel/node/internal/inspect/survey"
	"github.com/drossel-dev/drossel/node/overview"
)

// troubledKeys returns this node's keys with the most errors, fallbacks, failed calls and forwarded checks.
// A key may occur once for each. ranked may be nil.
func troubledKeys(cl *cluster.Cluster, ranked *record.Keys, policyName string) (keys []survey.Key) {
	if ranked == nil {
		return nil
	}
	add := func(t *topkeys.Table, set func(k *survey.Key, count int64)) {
		for _, top := range t.Top(cl.Elapsed(), policyName, survey.ReportedTroubled) {
			k := survey.Key{ID: top.ID, Key: overview.Key{Key: top.Name, Policy: top.Policy}}
			set(&k, top.Count)
			keys = append(keys, k)
		}
	}
	add(&ranked.Errors, func(k *survey.Key, count int64) { k.Errors = count })
	add(&ranked.Fallbacks, func(k *survey.Key, count int64) { k.Fallbacks = count })
	add(&ranked.Failures, func(k *survey.Key, count int64) { k.FailedCalls = count })
	v := cl.View()
	add(&ranked.Forwards, func(k *survey.Key, count int64) {
		k.Forwarded = count * record.ForwardsPerSample
		if owner := v.Owner(cl.PartitionOf(k.ID)); owner >= 0 {
			k.Owner = v.Names[owner]
		}
	})
	return keys
}
