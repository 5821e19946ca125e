package model

import (
	"cmp"
	"maps"
	"slices"
)

// A feature is something that a sequence may contain. Each sequence uses a random subset of them.
type feature string

// Every sequence has checks of a policy with a limit of tokens.
const (
	// Limits. Without buckets and sliding windows, all limits are quotas.
	buckets        feature = "buckets"
	slidingWindows feature = "slidingWindows"
	largeLimits    feature = "largeLimits" // denials are rare, so they do not hide other differences
	severalLimits  feature = "severalLimits"
	severalKeys    feature = "severalKeys"  // a second policy, in `with`
	noTokenLimit   feature = "noTokenLimit" // no limit counts the tokens of a request
	chargeAfter    feature = "chargeAfter"  // cost: {after: true}
	weights        feature = "weights"      // by model
	billing        feature = "billing"      // with prices, and exempt requests
	passingTime    feature = "passingTime"  // beyond the end of a day and a month
	looks          feature = "looks"
	batches        feature = "batches"
	leases         feature = "leases"     // the default consistency, and load in a cluster
	allowances     feature = "allowances" // the same with a load that is too slow for leases
	standing       feature = "standing"   // so many different users that nodes hold standing allowances
	thresholds     feature = "thresholds" // see sequence.Notify

	bans   feature = "bans"   // block_for, and changes of it
	queues feature = "queues" // see sequence.Queues

	// Refunds and request IDs.
	refunds    feature = "refunds"
	requestIDs feature = "requestIDs" // a request is repeated with its ID
	reusedIDs  feature = "reusedIDs"  // an ID comes again with other costs or another operation
	refundIDs  feature = "refundIDs"
	idFlood    feature = "idFlood" // the memory for IDs fills up

	// Operator commands.
	resets  feature = "resets"
	reports feature = "reports"

	// Reservations.
	reservations feature = "reservations"
	extensions   feature = "extensions"
	abandoning   feature = "abandoning" // enough time passes for reservations to reach their deadline
	slots        feature = "slots"
	attempts     feature = "attempts" // their denials start no ban while others are open

	// Changes of the policy file.
	resize         feature = "resize"  // a limit is raised or lowered
	reshape        feature = "reshape" // a limit gets another algorithm or window
	addLimits      feature = "addLimits"
	removeLimits   feature = "removeLimits"
	reorderLimits  feature = "reorderLimits"
	renameLimits   feature = "renameLimits"
	renamePolicies feature = "renamePolicies"
	linking        feature = "linking"   // the second policy is added to `with`, or removed from it
	repricing      feature = "repricing" // weights and prices change
	rebilling      feature = "rebilling" // a policy stops or resumes metering
	rollbacks      feature = "rollbacks"
	revisions      feature = "revisions" // see sequence.Revisions

	// Layers and identity.
	tiers           feature = "tiers"
	tierWindows     feature = "tierWindows" // a tier gives a limit another algorithm or window
	tierLists       feature = "tierLists"   // a tier replaces all limits by some of them
	billingDays     feature = "billingDays" // as an attribute of some requests
	fileOverrides   feature = "fileOverrides"
	storedOverrides feature = "storedOverrides"
	storedTiers     feature = "storedTiers"
	storedFields    feature = "storedFields" // a stored override sets only a burst or a billing day
	expiry          feature = "expiry"       // stored overrides are temporary
	apiKeys         feature = "apiKeys"
	bearerSpellings feature = "bearerSpellings"
	invalidKeys     feature = "invalidKeys" // they are limited by address

	// Deployment.
	backToBack   feature = "backToBack"   // see sequence.BackToBack
	runningClock feature = "runningClock" // see sequence.RunningClock
	finalizing   feature = "finalizing"   // see sequence.Unfinalized
	joins        feature = "joins"
	leaves       feature = "leaves"
	restarts     feature = "restarts"
	exports      feature = "exports" // a node restarts from an export of its data
)

var allFeatures = []feature{
	expiry,
	buckets, slidingWindows, largeLimits, severalLimits, severalKeys, noTokenLimit, chargeAfter, weights, billing,
	passingTime, looks, batches, leases, thresholds, refunds, requestIDs, reusedIDs, refundIDs, idFlood,
	reservations, extensions, abandoning, slots,
	resize, reshape, addLimits, removeLimits, reorderLimits, renameLimits, renamePolicies, rollbacks, revisions,
	tiers, tierWindows, tierLists, billingDays, fileOverrides, storedOverrides, storedTiers, storedFields, apiKeys,
	bearerSpellings, backToBack, runningClock, joins, leaves, restarts, exports,
	bans, resets, attempts, invalidKeys, linking, repricing, queues, finalizing, rebilling, reports,
}

// requires lists the features that come with a feature.
var requires = map[feature][]feature{
	allowances: {leases}, standing: {leases, buckets, noTokenLimit},
	reusedIDs: {requestIDs}, refundIDs: {refunds}, idFlood: {requestIDs},
	extensions: {reservations}, abandoning: {reservations, passingTime}, slots: {reservations},
	attempts: {reservations, bans}, linking: {severalKeys}, repricing: {weights}, rebilling: {billing},
	addLimits: {severalLimits}, removeLimits: {severalLimits}, reorderLimits: {severalLimits},
	tierWindows: {tiers}, tierLists: {tiers, severalLimits},
	storedTiers: {tiers, storedOverrides}, storedFields: {storedOverrides},
	expiry:          {storedOverrides, passingTime},
	invalidKeys:     {apiKeys},
	bearerSpellings: {apiKeys}, exports: {restarts}, runningClock: {backToBack, severalKeys, passingTime},
}

// unsupported lists what a target does not offer, or what is too slow there.
var unsupported = map[target][]feature{
	onSingle:  {reports, finalizing, queues, abandoning, billing, revisions, storedOverrides, backToBack, joins, leaves, restarts},
	onNode:    {backToBack, joins, leaves},
	onCluster: {idFlood, abandoning},
	onMemory:  {queues, runningClock, slots, leases, idFlood, storedOverrides, joins, leaves},
	onRedis:   {queues, runningClock, slots, leases, idFlood, storedOverrides, joins, leaves},
}

// conflicts lists the features that are never combined.
var conflicts = [][]feature{
	// The first queue that refuses answers for all keys.
	{queues, severalKeys}, {queues, slots},
	// No crowd would get a standing allowance.
	{standing, queues}, {standing, chargeAfter}, {standing, apiKeys}, {standing, finalizing}, {standing, slots},
}

type featureSet map[feature]bool

// with returns the set with more features, and those that they require.
func (s featureSet) with(more ...feature) featureSet {
	s = maps.Clone(s)
	for _, f := range more {
		s[f] = true
		for _, required := range requires[f] {
			s[required] = true
		}
	}
	return s
}

// isComparable reports whether sequences with these features can be compared on a target.
func (s featureSet) isComparable(t target) bool {
	hasAll := func(all []feature) bool { return !slices.ContainsFunc(all, func(f feature) bool { return !s[f] }) }
	return !slices.ContainsFunc(conflicts, hasAll) && !slices.ContainsFunc(unsupported[t], func(f feature) bool { return s[f] })
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
