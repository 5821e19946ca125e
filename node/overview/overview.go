package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A History covers half an hour in Steps entries of one Step each, oldest first. The last step is
// still in progress.
const (
	Step  = 10 * time.Second
	Steps = 180
)

// Overview describes a cluster as one node sees it. Its figures, including the history, are sums
// over the nodes that replied.
type Overview struct {
	Cluster string    `json:"cluster"`  // the cluster's name
	AskedAt string    `json:"asked_at"` // the reporting node
	Time    time.Time `json:"time"`
	// Policy is the policy that History, Limits and Keys are restricted to, or "" for all.
	Policy string `json:"policy,omitempty"`

	// Fullness states which limit is exhausted, and for whom. Health states whether the cluster is
	// healthy, and whether it is a cause of denials.
	Fullness Answer `json:"fullness"`
	Health   Answer `json:"health"`
	// Breakers are the circuit breakers that an operator has opened. Fullness mentions them first.
	Breakers []Breaker `json:"breakers,omitempty"`
	// Off lists the limits that an operator has turned off, sorted by name. Fullness mentions them next.
	Off []LimitsOff `json:"off,omitempty"`
	// Gaps are the limits that do not apply to the traffic.
	Gaps []Gap `json:"gaps,omitempty"`

	History History `json:"history"`
	// Limits lists the limits with the most denials or the highest usage first. MoreLimits counts
	// the omitted ones.
	Limits     []Limit `json:"limits"`
	MoreLimits int     `json:"more_limits"`
	// Keys are the keys with the most denials and the highest usage.
	Keys []Key `json:"keys"`
	// FailingKeys are the keys with the most Errors, Fallbacks and FailedCalls. ForwardedKeys are those
	// whose owners decide the most checks for other nodes.
	FailingKeys   []Key `json:"failing_keys,omitempty"`
	ForwardedKeys []Key `json:"forwarded_keys,omitempty"`
	// UnusualSubjects counts the customers whose usage today is far above their recent days, by policy.
	UnusualSubjects map[string]int `json:"unusual_subjects,omitempty"`

	Nodes      []Node `json:"nodes"`
	Partitions int    `json:"partitions"`
	// Unowned counts the partitions whose owner is unknown or unreachable.
	Unowned int `json:"unowned"`
	// Moves compares the owners of the partitions when the cluster was last healthy with their
	// owners now.
	Moves []Move `json:"moves"`
	// Events are the latest changes, newest first.
	Events []Event `json:"events"`
}

// An Answer is the reply to one of the dashboard's questions, in sentences.
type Answer struct {
	// Alarm is set if requests are denied, a limit is exhausted, or the cluster is unhealthy.
	Alarm    bool   `json:"alarm"`
	Headline string `json:"headline"`
	Detail   string `json:"detail"`
	// Advice says what to do. It may end in a colon if there is a Command.
	Advice  string `json:"advice,omitempty"`
	Command string `json:"command,omitempty"`
}

// History has time series of checks per second. Each request is admitted or denied once.
type History struct {
	Admitted []float64 `json:"admitted"`
	Denied   []float64 `json:"denied"`
	// ByRule counts the admitted and denied checks that a fallback decided, and DeniedByRule those
	// that it denied.
	ByRule       []float64 `json:"by_rule"`
	DeniedByRule []float64 `json:"denied_by_rule"`
	// CompleteSince is when the newest node started. A node's history ends with its process, so earlier
	// rates may be too low, and 0 may mean that there is no data.
	CompleteSince time.Time `json:"complete_since,omitzero"`
}

// Limit is one limit of a policy.
type Limit struct {
	Policy string `json:"policy"`
	// Name is the result of LimitName, and Text describes what the limit admits.
	Name string `json:"name"`
	Text string `json:"text"`
	// Strict is set if the limit's keys are in Redis, and so not counted in Keys. Shadow is set if
	// the limit is in shadow mode, and never denies.
	Strict bool `json:"strict,omitempty"`
	Shadow bool `json:"shadow,omitempty"`
	// Inline is set for a rate in code. Keys then counts only the most denied keys, as exhausted.
	Inline bool `json:"inline,omitempty"`
	// Keys is a histogram of keys by usage: ten buckets of 10 % each, and a last one for exhausted
	// keys.
	Keys [11]int `json:"keys"`
	// Denied is the current number of denials per second. Minutes has that rate for each of the
	// last 30 minutes, or is empty if all are 0.
	Denied  float64   `json:"denied"`
	Minutes []float64 `json:"minutes"`
	// ShadowDenied is the number of requests per second that a limit in shadow mode would deny.
	ShadowDenied float64 `json:"shadow_denied,omitempty"`
	// Waiting counts the queued requests. For protected backends, Learned is the sum of their
	// learned concurrency limits, InFlight counts their concurrent calls, and Failing counts the
	// backends whose breaker is open. Queue summarizes these fields as text.
	Waiting  int64  `json:"waiting,omitempty"`
	Learned  int64  `json:"learned,omitempty"`
	InFlight int64  `json:"in_flight,omitempty"`
	Failing  int64  `json:"failing,omitempty"`
	Queue    string `json:"queue,omitempty"`
	// Banned counts the banned keys of the limit's policy, unless it is strict. Only one of its enforced
	// limits has that count, and one of those in shadow mode.
	Banned int `json:"banned,omitempty"`
}

// QueueText returns the text for Queue.
func (l *Limit) QueueText() string {
	var parts []string
	if l.Learned > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d in flight", l.InFlight, l.Learned))
	}
	if l.Waiting > 0 {
		parts = append(parts, plural(int(l.Waiting), "waits", "wait"))
	}
	if l.Failing > 0 {
		parts = append(parts, plural(int(l.Failing), "breaker is open", "breakers are open"))
	}
	return strings.Join(parts, ", ")
}

// Full returns the number of exhausted keys.
func (l *Limit) Full() int { return l.Keys[10] }

// NearlyFull returns the number of keys that have used 80 % or more, including the exhausted ones.
func (l *Limit) NearlyFull() int { return l.Keys[8] + l.Keys[9] + l.Keys[10] }

// LimitName returns "policy:limit", or one name if both are the same or the limit is in code.
func LimitName(name, limit string) string {
	if shown := policy.ShownLimitName(name, limit); shown != limit {
		return shown
	}
	if limit == name || limit == "" {
		return name
	}
	return name + ":" + limit
}

// Key describes the usage of one limit by one key. For a blocked address, Policy is empty and Limit is "a block".
type Key struct {
	// Key is the key's name, or equal to Hash if the name is unknown or redacted. The hash depends
	// on the cluster's secret.
	Key    string `json:"key"`
	Hash   string `json:"hash"`
	Policy string `json:"policy"`
	Limit  string `json:"limit"`
	// Used is the fraction of the limit that is used, and 1 if the key is exhausted or being
	// denied. It is 0 if the key is not among those with the highest usage.
	Used float64 `json:"used"`
	// Denied counts the denials of the last five minutes. Denial is the ID of the latest, and Since
	// is when they began.
	Denied int64     `json:"denied"`
	Denial string    `json:"denial,omitempty"`
	Since  time.Time `json:"since,omitzero"`
	// Address is that of the latest denial, unless it is the key or a secret.
	Address string `json:"address,omitempty"`
	// Banned is set if the key is banned. For a strict policy, that is known only while the key is being denied.
	Banned bool `json:"banned,omitempty"`
	// ShadowDenied takes the place of Denied if the limit is in shadow mode.
	ShadowDenied int64 `json:"shadow_denied,omitempty"`

	// These are set only in Overview.FailingKeys, and cover five minutes: the checks that ended in an
	// error, those that a fallback decided, and the calls that were settled as failed.
	Errors      int64 `json:"errors,omitempty"`
	Fallbacks   int64 `json:"fallbacks,omitempty"`
	FailedCalls int64 `json:"failed_calls,omitempty"`
	// These are set only in Overview.ForwardedKeys. Forwarded estimates the checks that other nodes have
	// sent to Owner in five minutes.
	Forwarded int64  `json:"forwarded,omitempty"`
	Owner     string `json:"owner,omitempty"`
}

// Everybody is shown as the key of a policy that has one bucket for all callers.
const Everybody = "all callers"

// The states of an unreachable node. See MemberStatus.State for the other states.
const (
	Silent = "silent"
	Lost   = "lost"
	Gone   = "gone" // lost, and no longer a member
)

// Node describes one node of the cluster.
type Node struct {
	Name  string `json:"name"`
	Zone  string `json:"zone,omitempty"` // its availability zone
	State string `json:"state"`
	// Listed is set if the node counts for the quorum.
	Listed bool `json:"listed"`
	// Heard is when the reporting node last heard from it. It is zero for the reporting node
	// itself, and if it is unknown.
	Heard      time.Time `json:"heard,omitzero"`
	Partitions int       `json:"partitions"`
	// Error is why the fields below are missing. Older is set if the reason is that the node runs
	// an older release.
	Error string `json:"error,omitempty"`
	Older bool   `json:"older,omitempty"`

	// CutOff is set if no quorum acknowledges the node, so that it may not decide. Waits describes
	// what it is waiting for.
	CutOff bool   `json:"cut_off,omitempty"`
	Waits  string `json:"waits,omitempty"`
	Copies int    `json:"copies"` // partitions that it replicates
	// Checks is the number of checks per second that the node receives, and Forwarded how many of
	// them another node or Redis decides.
	Checks    float64 `json:"checks"`
	Forwarded float64 `json:"forwarded"`
	// Rejected is the part of Checks that is denied before any policy applies.
	Rejected Rejected `json:"rejected,omitzero"`
	// P99Seconds is an upper bound on the 99th percentile of the latency of forwarded checks, since
	// the node started.
	P99Seconds   float64 `json:"p99_seconds"`
	Reservations int     `json:"reservations"`
	Policies     string  `json:"policies"`
	Digest       string  `json:"digest"`
	Version      string  `json:"version"`

	Capacity Capacity `json:"capacity,omitzero"`
}

// IsAway reports whether the node is silent, lost or gone.
func (n *Node) IsAway() bool { return n.State == Silent || n.State == Lost || n.State == Gone }

// A Move counts the partitions that From owned before and To owns now. The two may be the same
// node, and "" means no owner.
type Move struct {
	From       string `json:"from"`
	To         string `json:"to"`
	Partitions int    `json:"partitions"`
}

// An Event is a change in the cluster. If Key is set, it is the subject of the sentence that Text
// continues, as in "acme" "used up api."
type Event struct {
	Time time.Time `json:"time"`
	Key  string    `json:"key,omitempty"`
	Text string    `json:"text"`
}

// WithoutKeys returns a copy for shared screens, with all keys redacted.
func (o *Overview) WithoutKeys() *Overview {
	c := *o
	c.Keys = redactKeys(o.Keys)
	c.FailingKeys = redactKeys(o.FailingKeys)
	c.ForwardedKeys = redactKeys(o.ForwardedKeys)
	c.Events = slices.Clone(o.Events)
	for i, e := range c.Events {
		if e.Key != "" && e.Key != Everybody {
			c.Events[i].Key = "A key"
		}
	}
	c.Breakers = redactBreakers(o.Breakers)
	c.Off = redactOff(o.Off)
	c.Nodes = slices.Clone(o.Nodes)
	for i := range c.Nodes {
		c.Nodes[i].Rejected.Block = ""
	}
	c.Conclude()
	return &c
}

func redactKeys(keys []Key) []Key {
	keys = slices.Clone(keys)
	for i, k := range keys {
		keys[i].Address = ""
		if k.Key != Everybody {
			keys[i].Key = k.Hash
		}
	}
	return keys
}

// Conclude derives Fullness and Health from the other fields.
func (o *Overview) Conclude() {
	o.Fullness, o.Health = o.withBreakers(o.withOff(o.fullness())), o.health()
}
