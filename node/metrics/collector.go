package metrics

import (
	"cmp"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

// Collector is a prometheus.Collector that reads the statistics of one node on each scrape.
// Register it with your own registry:
//
//	registry.MustRegister(metrics.NewCollector(n))
//
// It is safe for concurrent use.
type Collector struct{ source Source }

// A Source provides the statistics. It is usually a *node.Node.
type Source interface{ Stats() node.Stats }

// NewCollector returns a Collector for s. If s is nil, as is the Node of a limit.Limiter that asks
// daemons, registering the Collector fails.
func NewCollector(s Source) *Collector { return &Collector{s} }

var errNoSource = errors.New("there is no node in this process: with Remote, scrape the daemons; " +
	"with Using, pass that node to NewCollector")

func (c *Collector) hasSource() bool {
	if n, ok := c.source.(*node.Node); ok {
		return n != nil
	}
	return c.source != nil
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	s := c.source.Stats()
	s.Policies = policiesWithSeries(s.Policies)
	counter := func(d *prometheus.Desc, v uint64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	histogram := func(d *prometheus.Desc, h node.Histogram) {
		buckets := make(map[float64]uint64, len(h.Buckets))
		for bound, n := range h.Buckets {
			buckets[bound.Seconds()] = n
		}
		out <- prometheus.MustNewConstHistogram(d, h.Count, h.Sum.Seconds(), buckets)
	}
	if limits, ok := c.source.(limitSource); ok {
		collectLimits(limits, s.Policies, out)
	}
	collectUsage(&s.Usage, counter, gauge)
	collectNotifications(&s.Notifications, counter, gauge)
	for _, t := range s.Usage.Volumes {
		out <- prometheus.MustNewConstMetric(usageAmount, prometheus.CounterValue, t.Amount, t.Policy, t.Unit)
	}
	for _, p := range s.Inline {
		counter(inlineChecks, p.Allowed, p.Policy, "allowed")
		counter(inlineChecks, p.Denied, p.Policy, "denied")
	}
	for _, p := range s.Policies {
		counter(checks, p.Allowed, p.Policy, "allowed")
		counter(checks, p.Denied, p.Policy, "denied")
		counter(checksForwarded, p.Forwarded, p.Policy)
		counter(checksDegraded, p.ByRule, p.Policy)
		counter(checksDecided, p.Own, p.Policy, "own")
		counter(checksDecided, p.Lease, p.Policy, "lease")
		counter(checksDecided, p.DenyLease, p.Policy, "deny_lease")
		counter(checksDecided, p.Sample, p.Policy, "sample")
		counter(checksDecided, p.Forwarded, p.Policy, "forwarded")
		counter(checksDecided, p.ByRule, p.Policy, "rule")
		if p.Redis+p.RedisDenial+p.Prefetched > 0 {
			counter(checksDecided, p.Redis, p.Policy, "redis")
			counter(checksDecided, p.RedisDenial, p.Policy, "redis_denial")
			counter(checksDecided, p.Prefetched, p.Policy, "redis_chunk")
		}
		if p.Breaker > 0 {
			counter(checksDecided, p.Breaker, p.Policy, "breaker")
		}
		if p.ShadowAllowed+p.ShadowDenied > 0 {
			counter(shadowChecks, p.ShadowAllowed, p.Policy, "allowed")
			counter(shadowChecks, p.ShadowDenied, p.Policy, "denied")
		}
	}
	counter(checksWithoutLimit, s.Exempt, "exempt")
	counter(checksWithoutLimit, s.NoPolicy, "no_policy")
	counter(checksWithoutLimit, s.MissingKey, "missing_key")
	collectBreakers(s.Breakers, gauge)
	for name, wouldDeny := range s.LimitsOff {
		name = cmp.Or(name, "(all)")
		gauge(limitsOff, 1, name)
		counter(limitsOffDenials, wouldDeny, name)
	}
	counter(requests, s.Allowed, "allowed")
	counter(requests, s.Denied, "denied")
	collectByLabel(routeRequests, s.RequestsByRoute, out)
	collectByLabel(routeDenials, s.DenialsByRoute, out)
	collectByLabel(tierRequests, s.RequestsByTier, out)
	collectByLabel(tierDenials, s.DenialsByTier, out)
	for name, subjects := range s.UnusualSubjects {
		gauge(usageUnusual, float64(subjects), name)
	}
	counter(lostAnswers, s.LostAnswers)
	counter(requestIDsUnremembered, s.UnrememberedIDs)
	counter(checksRejected, s.InvalidKey, "invalid_api_key")
	counter(checksRejected, s.Suspended, "suspended")
	counter(checksRejected, s.Unchecked, "unchecked")
	counter(checksBlocked, s.Blocked)
	gauge(blockedNetworks, float64(s.Blocks))
	for verdict, number := range s.APIKeys {
		counter(checksAPIKey, number, verdict.String())
	}
	gauge(clusterVersion, float64(s.ClusterVersion))
	gauge(policyRevision, float64(s.Edition))
	counter(policyChanges, s.PolicyChanges)
	counter(policyRefused, s.PoliciesRefused)
	gauge(policyOutdatedMembers, float64(s.OutdatedMembers))
	counter(checksByFallback, s.ByRule.Local, "local")
	counter(checksByFallback, s.ByRule.Deny, "deny")
	counter(checksByFallback, s.ByRule.Allow, "allow")
	counter(forwardFaults, s.FaultNotOwner, "not_owner")
	counter(forwardFaults, s.FaultFull, "full")
	counter(forwardFaults, s.FaultUnreachable, "unreachable")
	counter(checksServed, s.Served)
	counter(checksOtherRing, s.OtherRing)
	counter(checksRelayed, s.Passed)

	counter(checksTimedOut, s.TimedOut)
	histogram(forwardDuration, s.ForwardLatency)

	l := s.Table.Leases
	gauge(leaseHotGroups, float64(l.Hot))
	gauge(leaseTokensOut, float64(l.Out))
	gauge(leaseTokensMax, float64(l.Lendable))
	gauge(leaseRatio, float64(l.Out)/float64(max(l.Lendable, 1)))
	counter(leaseTokensBurned, uint64(l.Burned))
	counter(leaseRecalls, uint64(l.Recalls))
	counter(leaseRequestsSent, s.LeaseRequestsSent)
	counter(leaseRequestsReceived, s.LeaseRequestsReceived)
	gauge(leasesHeld, float64(s.Purses))
	counter(allowanceChecks, s.AllowanceChecks)
	counter(allowanceTimeouts, s.AllowanceTimeouts)
	counter(allowanceDenials, s.AllowanceDenials)

	gauge(debtsOpen, float64(s.DebtsOpen))
	counter(debtsSettled, s.DebtsSettled)
	counter(debtsDropped, s.DebtsDropped)
	gauge(reservationsOpen, float64(s.Table.Reservations))
	gauge(reservationUpdatesPending, float64(s.Reservations.Owed))
	counter(reservationUpdatesLost, s.Reservations.Lost)
	gauge(redisDebtsOpen, float64(s.Strict.DebtsOpen))
	counter(redisDebtsSettled, s.Strict.Settled)
	counter(redisDebtsDropped, s.Strict.Dropped)
	counter(durableSavedBytes, s.Durable.SavedBytes)
	counter(durableWriteFailures, s.Durable.Unsaved)
	counter(durableRestored, s.Durable.Restored)
	gauge(tableBound, float64(s.Capacity.TableBound))
	gauge(tableFailoverBytes, float64(s.Capacity.FailoverBytes))
	gauge(replicaBytes, float64(s.Capacity.ReplicaBytes))
	gauge(incompleteReplicas, float64(s.Capacity.IncompleteReplicas()))
	gauge(shortOfCPU, oneIf(s.Capacity.ShortOfCPU))
	gauge(diskHung, oneIf(s.Capacity.DiskHangs))
	gauge(diskFree, float64(s.Capacity.DiskFree))
	gauge(diskSize, float64(s.Capacity.DiskSize))

	o := s.Ownership
	counter(handoffs, o.Given, "given")
	counter(handoffs, o.Received, "received")
	counter(takeovers, o.Minted-o.Blank, "copy")
	counter(takeovers, o.Blank, "nothing")
	counter(lossesConfirmed, o.Losses)
	counter(fences, o.Fences)
	counter(rejoins, o.Renewals)
	counter(outbid, o.Outbid)
	gauge(authority, o.Authority.Seconds())
	gauge(fenced, o.Fenced.Seconds())
	counter(quorumRecoveries, o.Heals)
	gauge(failingClosed, oneIf(o.Closed))
	if len(s.MissingSettings) == 0 {
		gauge(missingSettings, 0, "")
	}
	for member, partitions := range s.MissingSettings {
		gauge(missingSettings, float64(partitions), member)
	}
	gauge(partitionStates, float64(o.Open), "open")
	gauge(partitionStates, float64(o.Claimed), "claimed")
	gauge(partitionStates, float64(o.Frozen), "frozen")
	gauge(partitionStates, float64(o.Copies), "copy")
	gauge(unreplicatedPartitions, float64(o.Uncopied))
	gauge(snapshots, float64(o.Snapshots))
	gauge(replicationLag, o.Lag.Seconds())
	counter(replicationSentBytes, o.SentBytes)
	counter(replicationOutOfMemory, o.Short)
	histogram(handoffDuration, o.Transfers)
	counter(ownershipMessages, o.Words)
	counter(ownershipMessageBytes, o.WordBytes)
	gauge(checksParked, float64(o.Parked))

	gauge(tableGroups, float64(s.Table.Groups), "owned")
	gauge(tableGroups, float64(s.LocalTable.Groups), "local")
	gauge(tableBytes, float64(s.Table.Bytes), "owned")
	gauge(tableBytes, float64(s.LocalTable.Bytes), "local")
	counter(groupsRefused, s.Table.Refused, "owned")
	counter(groupsRefused, s.LocalTable.Refused, "local")
	gauge(limitSets, float64(s.Limits))
	gauge(keysWithOverrides, float64(s.Table.Entries))
	counter(checksOtherLimits, s.OtherLimits)
	gauge(ringMembers, float64(s.Members))
	gauge(ringGuests, float64(s.Guests))
	gauge(unjoinedAddresses, float64(s.UnjoinedAddresses))
	gauge(rollCallUnavailable, oneIf(s.RollCallUnavailable))
	gauge(detached, oneIf(s.Detached))
	gauge(linksUp, float64(s.LinksUp))
	gauge(linksEncrypted, float64(s.LinksEncrypted))
	gauge(secretStep, float64(s.SecretStep))
	counter(unauthenticatedRefused, s.StrangersRefused)
	if expiry := s.PeerCertificateEnds; !expiry.IsZero() {
		gauge(peerCertExpiry, float64(expiry.Unix()))
	}
	gauge(ringPartitions, float64(s.Partitions))
	gauge(ringPartitionsOwned, float64(s.OwnedPartitions))
	gauge(ringEpoch, float64(s.Epoch>>11))
}

func collectBreakers(breakers []node.Breaker, gauge func(*prometheus.Desc, float64, ...string)) {
	for _, b := range breakers {
		var open float64
		if b.Open {
			open = 1
		}
		gauge(breakerOpen, open, b.Policy)
	}
}
