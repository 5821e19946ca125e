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
	leases         feature = "leases" // the default consistency, and load in a cluster

	// Refunds and request IDs.
	refunds    feature = "refunds"
	requestIDs feature = "requestIDs" // a request is repeated with its ID
	reusedIDs  feature = "reusedIDs"  // an ID comes again with other costs or another operation
	refundIDs  feature = "refundIDs"
	idFlood    feature = "idFlood" // the memory for IDs fills up

	// Reservations.
	reservations feature = "reservations"
	extensions   feature = "extensions"
	abandoning   feature = "abandoning" // enough time passes for reservations to reach their deadline
	slots        feature = "slots"

	// Changes of the policy file.
	resize         feature = "resize"  // a limit is raised or lowered
	reshape        feature = "reshape" // a limit gets another algorithm or window
	addLimits      feature = "addLimits"
	removeLimits   feature = "removeLimits"
	reorderLimits  feature = "reorderLimits"
	renameLimits   feature = "renameLimits"
	renamePolicies feature = "renamePolicies"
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
	apiKeys         feature = "apiKeys"
	bearerSpellings feature = "bearerSpellings"

	// Deployment.
	backToBack feature = "backToBack" // see sequence.BackToBack
	joins      feature = "joins"
	leaves     feature = "leaves"
	restarts   feature = "restarts"
	exports    feature = "exports" // a node restarts from an export of its data

	// Targets. They restrict an entry of outOfScope, and are not drawn.
	inCluster feature = "inCluster"
	alone     feature = "alone"
)

var allFeatures = []feature{
	buckets, slidingWindows, largeLimits, severalLimits, severalKeys, noTokenLimit, chargeAfter, weights, billing,
	passingTime, looks, batches, leases, refunds, requestIDs, reusedIDs, refundIDs, idFlood,
	reservations, extensions, abandoning, slots,
	resize, reshape, addLimits, removeLimits, reorderLimits, renameLimits, renamePolicies, rollbacks, revisions,
	tiers, tierWindows, tierLists, billingDays, fileOverrides, storedOverrides, storedTiers, storedFields, apiKeys,
	bearerSpellings, backToBack, joins, leaves, restarts, exports,
}

// requires lists the features that come with a feature.
var requires = map[feature][]feature{
	reusedIDs: {requestIDs}, refundIDs: {refunds}, idFlood: {requestIDs},
	extensions: {reservations}, abandoning: {reservations, passingTime}, slots: {reservations},
	addLimits: {severalLimits}, removeLimits: {severalLimits}, reorderLimits: {severalLimits},
	tierWindows: {tiers}, tierLists: {tiers, severalLimits},
	storedTiers: {tiers, storedOverrides}, storedFields: {storedOverrides},
	bearerSpellings: {apiKeys}, exports: {restarts},
}

// unsupported lists what a target does not offer, or what is too slow there.
var unsupported = map[target][]feature{
	onSingle:  {abandoning, billing, revisions, storedOverrides, backToBack, joins, leaves, restarts},
	onNode:    {backToBack, joins, leaves},
	onCluster: {idFlood, abandoning},
	onMemory:  {slots, leases, idFlood, storedOverrides, joins, leaves},
	onRedis:   {slots, leases, idFlood, storedOverrides, joins, leaves},
}

// outOfScope lists combinations for which there is no exact answer to compare with.
var outOfScope = [][]feature{
	// The bounds of leases are documented for checks.
	{inCluster, leases, refunds}, {inCluster, leases, reservations}, {inCluster, leases, requestIDs},
	{inCluster, leases, chargeAfter},
	// Load does not reach a large limit, and replaying so many charges makes the model slow.
	{inCluster, leases, largeLimits},
	// Reservations and request IDs are not on disk, so they do not outlive the only node.
	{alone, restarts, reservations}, {alone, restarts, requestIDs}, {alone, restarts, refundIDs},
	// A node must not leave for good while its meter still waits for the outcome of a request.
	{leaves, billing, reservations}, {leaves, billing, requestIDs}, {leaves, billing, refundIDs},
	// After a flood, the runner accepts an unremembered ID only for a check.
	{idFlood, reservations}, {idFlood, refundIDs},
	// The rules do not say whether a request is repeated if only some of its keys are the same.
	{severalKeys, renamePolicies, requestIDs}, {severalKeys, renamePolicies, refundIDs},
	// Nor do they say which tier applies to a repeated reservation if its API key has another by then.
	{apiKeys, tiers, requestIDs, reservations},
	// Nor what an override means for a limit that the tier lacks, or counts by another algorithm.
	{tierLists, fileOverrides}, {tierLists, storedOverrides},
	{tierWindows, fileOverrides}, {tierWindows, storedOverrides},
	// A limit that is no longer monthly does not name the attribute that has the billing day.
	{billingDays, storedOverrides, reshape},
	// So a reservation may lack the billing day that its repetition has.
	{billingDays, reservations, requestIDs, reshape}, {billingDays, reservations, requestIDs, rollbacks},
	// A stored rate of a large limit would become a sliding window that is not exact.
	{largeLimits, slidingWindows, storedOverrides, reshape},
	// A policy with cost: {after: true} is for callers that cannot reserve.
	{chargeAfter, reservations},
}

type featureSet map[feature]bool

// targetFeatures returns the features that describe a target.
func targetFeatures(t target) featureSet {
	return featureSet{inCluster: t == onCluster, alone: t != onCluster}
}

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

func (s featureSet) hasAll(features []feature) bool {
	return !slices.ContainsFunc(features, func(f feature) bool { return !s[f] })
}

// isComparable reports whether sequences with these features can be compared on a target.
func (s featureSet) isComparable(t target) bool {
	return !slices.ContainsFunc(unsupported[t], func(f feature) bool { return s[f] }) &&
		!slices.ContainsFunc(outOfScope, s.hasAll)
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
