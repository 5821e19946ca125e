package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// desc describes a metric. name is given without the prefix "drossel_".
func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("drossel_"+name, help, labels, nil)
}

// Checks.
var (
	checks = desc("checks_total",
		"Checks received by this node, by policy and verdict.", "policy", "verdict")
	inlineChecks = desc("inline_checks_total",
		"Checks of rates in code received by this node, by name and verdict.", "name", "verdict")
	checksForwarded = desc("checks_forwarded_total",
		"Checks received by this node that another node decided, by policy.", "policy")
	checksDegraded = desc("checks_degraded_total",
		"Checks received by this node that a fallback decided, by policy.", "policy")
	checksByFallback = desc("checks_by_rule_total",
		"Checks received by this node that a fallback decided, by kind of fallback.", "rule")
	checksDecided = desc("checks_decided_total",
		"Checks received by this node, by policy and by what decided them.", "policy", "where")
	shadowChecks = desc("shadow_checks_total",
		"Verdicts of limits in shadow mode, by policy and verdict.", "policy", "verdict")
	checksWithoutLimit = desc("checks_without_limit_total",
		"Checks received by this node that were decided without a bucket, by reason.", "reason")
	checksRejected = desc("checks_rejected_total",
		"Checks denied for their API key or customer, before any policy applied, by reason.", "reason")
	checksBlocked = desc("checks_blocked_total",
		"Checks denied because an operator has blocked their address.")
	blockedNetworks = desc("blocks",
		"Addresses and networks that operators have blocked.")
	checksAPIKey = desc("checks_api_key_total",
		"Checks received by this node, by the result of the API key lookup.", "result")
	lostAnswers = desc("lost_answers_total",
		"Answers of owners or Redis that never arrived. Each may have left one charge too many.")
	requestIDsUnremembered = desc("request_ids_unremembered_total",
		"Requests admitted at this node whose ID the owner had no memory to store. A retry is charged again.")
	checksTimedOut = desc("checks_timed_out_total",
		"Checks received by this node that a fallback decided because a connected owner timed out.")
	forwardFaults = desc("forward_faults_total",
		"Forwarded checks that the other node did not decide, by cause.", "cause")
	forwardDuration = desc("forward_duration_seconds",
		"Latency of forwarded checks, from queueing to the reply.")
	checksServed = desc("checks_served_total",
		"Checks that other nodes forwarded to this node.")
	checksOtherRing = desc("checks_other_ring_total",
		"Checks forwarded by nodes whose member list differs from this node's.")
	checksRelayed = desc("checks_passed_total",
		"Checks from other nodes that were relayed, because a third node owns their keys.")
	checksOtherLimits = desc("checks_other_limits_total",
		"Checks that were retried because the owner reported that the key's override had changed.")
	checksParked = desc("checks_parked",
		"Checks from other nodes that are waiting for their partition to open at this node.")
)

// Policies.
var (
	policyOutdatedMembers = desc("policy_outdated_members",
		"Other members that do not support a field of this node's policies, and use others until upgraded.")
	policyRevision = desc("policy_edition",
		"Number of the active policy revision, or 0 if there is none.")
	policyChanges = desc("policy_changes_total",
		"Times that the active policies were replaced.")
	policyRefused = desc("policy_refused_total",
		"Times that new policies were invalid or could not be read.")
	limitsOff = desc("limits_off",
		"1 while an operator has turned off the limits of a name, or (all).", "policy")
	limitsOffDenials = desc("limits_off_denials_total",
		"Requests received by this node that limits would have denied since they were turned off.", "policy")
	breakerOpen = desc("breaker_open",
		"1 while an operator has opened the policy's breaker, and 0 after it is closed again.", "policy")
)

// Leases.
var (
	leaseHotGroups = desc("lease_groups_hot",
		"Owned groups that other nodes check often enough to get leases.")
	leaseTokensOut = desc("lease_tokens_out",
		"Tokens of owned groups that are currently leased.")
	leaseTokensMax = desc("lease_tokens_lendable",
		"Maximum number of tokens of the hot groups that may be leased at a time.")
	leaseRatio = desc("lease_lent_ratio",
		"Leased tokens as a fraction of the maximum, or 0 if none may be leased.")
	leaseTokensBurned = desc("lease_tokens_burned_total",
		"Leased tokens that were written off: neither reported as spent nor returned.")
	leaseRecalls = desc("lease_recalls_total",
		"Times that all lease holders of a group were asked to return their tokens.")
	leaseRequestsSent = desc("lease_requests_sent_total",
		"Lease requests sent to owners, including renewals, returns and retries.")
	leaseRequestsReceived = desc("lease_requests_received_total",
		"Lease requests received from other nodes.")
	allowanceChecks = desc("allowance_checks_total",
		"Checks covered by an allowance. They are included in checks_decided_total with where=lease.")
	allowanceTimeouts = desc("allowance_recall_timeouts_total",
		"Operations on owned keys that were decided before all holders had answered a recall.")
	allowanceDenials = desc("allowance_recall_denials_total",
		"Checks of owned keys that were denied only because a recall had timed out.")
	leasesHeld = desc("lease_purses",
		"Groups of other owners for which this node holds a lease or a deny lease.")
)

// Bucket tables.
var (
	tableGroups = desc("groups",
		"Bucket groups in memory, by table.", "table")
	tableBytes = desc("table_bytes",
		"Memory used by the bucket arrays, by table.", "table")
	groupsRefused = desc("groups_refused_total",
		"Checks of new keys for which the table had no memory, by table.", "table")
	limitSets = desc("limits",
		"Distinct sets of limits in memory.")
	keysWithOverrides = desc("keys_with_own_limits",
		"Owned keys that have a per-key override.")
)

// Membership and connections.
var (
	clusterVersion = desc("cluster_version",
		"Cluster version that this node uses. It rises when an upgrade is finalized.")
	ringMembers = desc("ring_members",
		"Voting members on this node's member list.")
	ringGuests = desc("ring_guests",
		"Nodes of a large fleet that own no keys.")
	unjoinedAddresses = desc("seed_unjoined_addresses",
		"Addresses that the DNS seeds have listed for 90 s, and that have not joined. The cluster may have split.")
	rollCallUnavailable = desc("roll_call_unavailable",
		"1 if the roll call is enabled, but DNS has listed no node before it was ready.")
	detached = desc("detached",
		"1 while an embedded node is ready although it has never joined a cluster. Its fallbacks decide.")
	ringPartitions = desc("ring_partitions",
		"Total number of partitions.")
	ringPartitionsOwned = desc("ring_partitions_owned",
		"Partitions that this node owns.")
	ringEpoch = desc("ring_epoch",
		"Epoch of the member list, truncated to 53 bits. Nodes with the same list have the same epoch.")
	linksUp = desc("links_up",
		"Other members that are connected.")
	linksEncrypted = desc("links_encrypted",
		"Other members that are connected with TLS.")
	unauthenticatedRefused = desc("strangers_refused_total",
		"Connections to the peer ports that were refused because too many others were still unauthenticated.")
	secretStep = desc("secret_step",
		"Step of the secret rotation: 0 none, 1 the new secret is accepted, 2 it is used and the old one accepted.")
	peerCertExpiry = desc("peer_certificate_expiry_timestamp_seconds",
		"Expiry of the --peer-cert certificate, in Unix time. Absent without that flag.")
)

// Usage that an owner or Redis has yet to charge.
var (
	debtsOpen = desc("debts_open",
		"Buckets with usage that a fallback admitted at this node, and that their owners have yet to charge.")
	debtsSettled = desc("debts_settled_total",
		"Buckets whose owners have charged the usage that a fallback admitted at this node.")
	debtsDropped = desc("debts_dropped_total",
		"Checks admitted by a fallback that will not be charged, because too many buckets had uncharged usage.")
	reservationsOpen = desc("reservations_open",
		"Unsettled reservations of owned keys.")
	reservationUpdatesPending = desc("reservations_owed",
		"Reservation updates that the owners of their keys have not acknowledged yet.")
	reservationUpdatesLost = desc("reservations_lost_total",
		"Reservation updates that were dropped because no owner acknowledged them in time.")
	redisDebtsOpen = desc("redis_debts_open",
		"Keys with usage that this node admitted while Redis was unavailable, and has yet to report to Redis.")
	redisDebtsSettled = desc("redis_debts_settled_total",
		"Debits reported to Redis for usage that was admitted while it was unavailable.")
	redisDebtsDropped = desc("redis_debts_dropped_total",
		"Checks admitted while Redis was unavailable that will not be reported, because too many keys had debts.")
)

// Capacity.
var (
	tableBound = desc("table_bound_bytes",
		"Memory up to which the owned table admits new keys (--table-bytes).")
	tableFailoverBytes = desc("table_failover_bytes",
		"Estimated memory of the owned table after the loss of one other member.")
	replicaBytes = desc("replication_held_bytes",
		"Memory used by this node's replicas of other owners' partitions.")
	incompleteReplicas = desc("replication_incomplete_partitions",
		"Owned partitions whose replicas are over five seconds behind, and replicas here that were truncated.")
	shortOfCPU = desc("short_of_cpu",
		"1 while work in this process waits 50 ms or more for the CPU, and for 30 s afterwards.")
	diskHung = desc("disk_hung",
		"1 while a disk that has the node's data or usage does not answer.")
	diskFree = desc("disk_free_bytes",
		"Free space on the fullest disk that has the node's data or usage.")
	diskSize = desc("disk_size_bytes",
		"Size of the fullest disk that has the node's data or usage, or 0 without a disk.")
)

// Durable limits.
var (
	durableSavedBytes = desc("durable_saved_bytes_total",
		"Bytes of durable groups written to disk.")
	durableWriteFailures = desc("durable_write_failures_total",
		"Failed writes of durable groups to disk. The groups are lost if all nodes that have them stop.")
	durableRestored = desc("durable_restored_groups_total",
		"Durable groups that this node restored from disk, because no node had them in memory.")
)

// Ownership and replication.
var (
	handoffs = desc("ownership_moves_total",
		"Partitions handed off, by direction.", "direction")
	takeovers = desc("ownership_mints_total",
		"Partitions taken over from lost owners, by the source of their initial state.", "source")
	lossesConfirmed = desc("ownership_losses_confirmed_total",
		"Incarnations of other nodes whose loss this node has confirmed.")
	fences = desc("ownership_fences_total",
		"Times that this node stopped deciding because no quorum acknowledged it.")
	rejoins = desc("ownership_renewals_total",
		"Times that this node continued as a new incarnation, which initially owns nothing.")
	outbid = desc("ownership_outbid_total",
		"Partitions given up because another node had a higher claim.")
	authority = desc("ownership_authority_seconds",
		"How much longer this node may decide without hearing from others, or 0 if it may not decide.")
	fenced = desc("ownership_fenced_seconds",
		"How long no quorum has acknowledged this node, or 0 if one does.")
	quorumRecoveries = desc("ownership_heals_total",
		"Times that this node led a recovery from the loss of quorum.")
	failingClosed = desc("ownership_closed",
		"1 while limits with on_unreachable: deny fail closed because missing members may be deciding too, else 0.")
	missingSettings = desc("settings_missing_partitions",
		"Partitions of this node whose settings are unknown, by the member whose data they wait for.", "member")
	partitionStates = desc("ownership_partitions",
		"Partitions by their state at this node.", "state")
	handoffDuration = desc("ownership_transfer_duration_seconds",
		"Duration of handoffs from this node, from the first byte sent to the new owner's claim.")
	ownershipMessages = desc("ownership_words_total",
		"Ownership messages sent to other nodes.")
	ownershipMessageBytes = desc("ownership_word_bytes_total",
		"Bytes of ownership messages sent to other nodes.")
	unreplicatedPartitions = desc("replication_uncopied_partitions",
		"Partitions at this node for which no other node has confirmed a replica.")
	snapshots = desc("replication_snapshots",
		"Snapshots of this node's partitions that are in progress.")
	replicationLag = desc("replication_lag_seconds",
		"Age of the oldest observed change that is not replicated yet, or 0 if there is none.")
	replicationSentBytes = desc("replication_sent_bytes_total",
		"Bytes of groups sent to other nodes, for replication and handoffs.")
	replicationOutOfMemory = desc("replication_short_total",
		"Times that there was not enough memory for all the groups that another node sent.")
)

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prometheus.Desc) {
	if !c.hasSource() {
		out <- prometheus.NewInvalidDesc(errNoSource)
		return
	}
	descs := []*prometheus.Desc{
		checks, inlineChecks, checksForwarded, checksDegraded, checksByFallback, checksDecided, shadowChecks, checksWithoutLimit,
		checksAPIKey, requestIDsUnremembered, lostAnswers, checksTimedOut, forwardFaults, forwardDuration,
		checksServed, checksOtherRing, checksRelayed, checksOtherLimits, checksParked, checksRejected,
		checksBlocked, blockedNetworks,

		policyOutdatedMembers, policyRevision, policyChanges, policyRefused, breakerOpen, limitsOff, limitsOffDenials,

		leaseHotGroups, leaseTokensOut, leaseTokensMax, leaseRatio, leaseTokensBurned, leaseRecalls,
		leaseRequestsSent, leaseRequestsReceived, leasesHeld,

		tableGroups, tableBytes, groupsRefused, limitSets, keysWithOverrides,

		ringGuests, unjoinedAddresses, rollCallUnavailable, detached,
		clusterVersion, ringMembers, ringPartitions, ringPartitionsOwned, ringEpoch, linksUp, linksEncrypted,
		unauthenticatedRefused, secretStep, peerCertExpiry,

		debtsOpen, debtsSettled, debtsDropped, reservationsOpen, reservationUpdatesPending, reservationUpdatesLost,
		redisDebtsOpen, redisDebtsSettled, redisDebtsDropped,

		durableSavedBytes, durableWriteFailures, durableRestored,
		tableBound, tableFailoverBytes, replicaBytes, incompleteReplicas, shortOfCPU, diskHung, diskFree, diskSize,

		handoffs, takeovers, lossesConfirmed, fences, rejoins, outbid, authority, fenced, quorumRecoveries,
		failingClosed, missingSettings, partitionStates, handoffDuration, ownershipMessages, ownershipMessageBytes,
		unreplicatedPartitions, snapshots, replicationLag, replicationSentBytes, replicationOutOfMemory,

		allowanceChecks, allowanceTimeouts, allowanceDenials,
		limitDenials, routeDenials, tierDenials,
		requests, routeRequests, tierRequests, shadowDenials, limitKeys, policyDigest, policyError,
	}
	for _, d := range slices.Concat(descs, usageDescs, notificationDescs, queueDescs, banDescs) {
		out <- d
	}
}
