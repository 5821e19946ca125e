package node

import (
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine"
	"github.com/drossel-dev/drossel/node/overview"
)

// errorCounts returns the counters that the doctor judges. Their kinds are sent between nodes.
func errorCounts(n *Node) []overview.ErrorCount {
	e := n.engine
	decisions := e.Stats()
	usage := meterStats(n.cfg.Meter)
	webhook := webhookStats(n.cfg.Webhook)
	unmetered, deniedForUsage := e.Usage.Stats()
	all := append(requestErrors(e, &decisions), []overview.ErrorCount{
		{Kind: "uncharged", Failed: e.Debts.Stats().Dropped + e.Redis.Stats().Dropped + e.Reservations.Stats().Dropped},
		{Kind: "lost_answers", Failed: decisions.LostAnswers},
		{Kind: "forgotten_ids", Failed: decisions.UnrememberedIDs},
		{Kind: "usage_lost", Failed: usage.Gaps + usage.Damaged + unmetered},
		{Kind: "usage_denials", Failed: deniedForUsage},
		{Kind: "peer_connections", Failed: n.ports.gate.Refused()},
		{Kind: "usage_sink", Failed: usage.SendFailures, LastError: usage.SendError},
		{Kind: "usage_refused", Calls: usage.Delivered + usage.Refused, Failed: usage.Refused, LastError: usage.LastRefusal},
		{Kind: "usage_disk", Failed: usage.WriteFailures},
		{Kind: "webhook_sink", Failed: webhook.SendFailures, LastError: webhook.SendError},
		{Kind: "webhook_refused", Calls: webhook.Delivered + webhook.Refused, Failed: webhook.Refused, LastError: webhook.LastRefusal},
		{Kind: "webhook_disk", Failed: webhook.WriteFailures},
	}...)
	if store, ok := n.cfg.Strict.(interface{ ErrorCounts() []overview.ErrorCount }); ok {
		all = append(all, store.ErrorCounts()...)
	}
	if n.cfg.ListenerErrors != nil {
		all = append(all, n.cfg.ListenerErrors()...)
	}
	return all
}

// requestErrors counts the requests that no limit has decided as configured.
func requestErrors(e *engine.Engine, s *engine.Stats) []overview.ErrorCount {
	failed, lastError := e.Denials.Errors.Read()
	rejected, suspended, unchecked := e.Identity.Denied()
	allowed, denied := e.Denials.Requests.Total()
	requests := allowed + denied
	var fallbacks, presented uint64
	for _, count := range s.Fallbacks {
		fallbacks += count
	}
	for verdict, count := range s.APIKeys {
		if verdict != policy.KeyMissing {
			presented += count
		}
	}
	all := []overview.ErrorCount{
		{Kind: "checks", Calls: requests + failed, Failed: failed, LastError: lastError},
		{Kind: "rejected", Calls: requests, Failed: rejected},
		{Kind: "suspended", Calls: requests, Failed: suspended},
		{Kind: "unchecked", Calls: requests, Failed: unchecked},
		{Kind: "missing_key", Calls: requests, Failed: s.MissingKey},
		{Kind: "exempt", Calls: requests, Failed: s.Exempt},
		{Kind: "fallbacks", Calls: requests, Failed: fallbacks},
	}
	for _, v := range policy.KeyVerdicts() {
		if v != policy.KeyValid && v != policy.KeyMissing {
			all = append(all, overview.ErrorCount{Kind: "api_keys", Name: v.String(), Calls: presented, Failed: s.APIKeys[v]})
		}
	}
	return all
}
