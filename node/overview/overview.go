package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A history has Steps entries of one Step each: half an hour, the oldest first. The last one is still under way.
const (
	Step  = 10 * time.Second
	Steps = 180
)

// Overview is a cluster as one node sees it. Its figures are sums of the nodes that have answered, those of the past too.
type Overview struct {
	Cluster string    `json:"cluster"`
	AskedAt string    `json:"asked_at"`
	Time    time.Time `json:"time"`
	// Policy is the policy that History, Limits and Keys are about, or "" for all.
	Policy string `json:"policy,omitempty"`

	// Fullness says which limit is full, and for whom. Health says whether the cluster is whole, and the cause.
	Fullness Answer `json:"fullness"`
	Health   Answer `json:"health"`
	// Breakers are those that are open by hand. Fullness speaks of them first.
	Breakers []Breaker `json:"breakers,omitempty"`

	History History `json:"history"`
	// Limits has those first that deny most or are fullest. MoreLimits counts those that are left out.
	Limits     []Limit `json:"limits"`
	MoreLimits int     `json:"more_limits"`
	// Keys are the most denied and the fullest keys.
	Keys []Key `json:"keys"`

	Nodes      []Node `json:"nodes"`
	Partitions int    `json:"partitions"`
	// Unowned counts the partitions whose owner is unknown or away.
	Unowned int `json:"unowned"`
	// Moves says who owned the partitions when the cluster was last whole, and who owns them now.
	Moves []Move `json:"moves"`
	// Events are the latest changes, the newest first.
	Events []Event `json:"events"`
}

// Answer answers a question in sentences.
type Answer struct {
	// Alarm says that something is denied, full or lost.
	Alarm    bool   `json:"alarm"`
	Headline string `json:"headline"`
	Detail   string `json:"detail"`
	// Advice says what to do, and may end in a colon if there is a Command.
	Advice  string `json:"advice,omitempty"`
	Command string `json:"command,omitempty"`
}

// History has checks a second. An admitted request counts once for each policy that decides it.
type History struct {
	Admitted []float64 `json:"admitted"`
	Denied   []float64 `json:"denied"`
	// ByRule are those of both that a failure rule has decided, and DeniedByRule those that it has denied.
	ByRule       []float64 `json:"by_rule"`
	DeniedByRule []float64 `json:"denied_by_rule"`
}

// Limit is one limit of a policy.
type Limit struct {
	Policy string `json:"policy"`
	// Name is as LimitName writes it, and Text says what the limit admits.
	Name string `json:"name"`
	Text string `json:"text"`
	// Strict says that its keys are in Redis, and not counted. Shadow says that it denies nothing.
	Strict bool `json:"strict,omitempty"`
	Shadow bool `json:"shadow,omitempty"`
	// Keys counts keys by their used share: ten tenths, and then those that are full.
	Keys [11]int `json:"keys"`
	// Denied is the number of denials a second now. Minutes has the same for each of the last 30 minutes, or is empty if all are 0.
	Denied  float64   `json:"denied"`
	Minutes []float64 `json:"minutes"`
	// Waiting counts the requests in its queues. Of protected backends Learned is the sum of the limits, InFlight counts the calls, and Failing
	// counts those whose breaker has opened. Queue says all that in words.
	Waiting  int64  `json:"waiting,omitempty"`
	Learned  int64  `json:"learned,omitempty"`
	InFlight int64  `json:"in_flight,omitempty"`
	Failing  int64  `json:"failing,omitempty"`
	Queue    string `json:"queue,omitempty"`
}

// QueueText returns the text for Queue.
func (l *Limit) QueueText() string {
	var parts []string
	if l.Learned > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d in flight", l.InFlight, l.Learned))
	}
	if l.Waiting > 0 {
		parts = append(parts, counted(int(l.Waiting), "waits", "wait"))
	}
	if l.Failing > 0 {
		parts = append(parts, counted(int(l.Failing), "breaker is open", "breakers are open"))
	}
	return strings.Join(parts, ", ")
}

// Full returns the number of keys that are full.
func (l *Limit) Full() int { return l.Keys[10] }

// NearlyFull returns the number of keys that have used 80 % or more, the full ones included.
func (l *Limit) NearlyFull() int { return l.Keys[8] + l.Keys[9] + l.Keys[10] }

// LimitName returns "policy:limit", or one name if both are the same.
func LimitName(policy, limit string) string {
	if limit == policy || limit == "" {
		return policy
	}
	return policy + ":" + limit
}

// Key is one key under one limit.
type Key struct {
	// Key is the same as Hash if its name is not known, or hidden. The hash depends on the secret of the cluster.
	Key    string `json:"key"`
	Hash   string `json:"hash"`
	Policy string `json:"policy"`
	Limit  string `json:"limit"`
	// Used is the used share, which is 1 if the key is full or being denied. It is 0 if the key is not among the fullest.
	Used float64 `json:"used"`
	// Denied counts the denials of five minutes, and Denial is the ID of the latest. Since is when they began.
	Denied int64     `json:"denied"`
	Denial string    `json:"denial,omitempty"`
	Since  time.Time `json:"since,omitzero"`
}

// Everybody stands for the key of a policy that has one bucket for all.
const Everybody = "all callers"

// States of a node that is away. Others are those of node.MemberStatus.
const (
	Silent = "silent"
	Lost   = "lost"
	Gone   = "gone" // it was lost, and is no member any more
)

// Node is one node.
type Node struct {
	Name  string `json:"name"`
	Zone  string `json:"zone,omitempty"` // its availability zone
	State string `json:"state"`
	// Listed says that it counts for the majority.
	Listed bool `json:"listed"`
	// Heard is when it was last heard from; zero for the node that was asked, and if it is not known.
	Heard      time.Time `json:"heard,omitzero"`
	Partitions int       `json:"partitions"`
	// Error says why the following fields are missing. Older says that the reason is its version.
	Error string `json:"error,omitempty"`
	Older bool   `json:"older,omitempty"`

	// CutOff says that no majority acknowledges it, so that it may not decide. Waits says what it waits for.
	CutOff bool   `json:"cut_off,omitempty"`
	Waits  string `json:"waits,omitempty"`
	Copies int    `json:"copies"`
	// Checks are those that it is asked a second, and Forwarded those of them that another node or Redis decides.
	Checks    float64 `json:"checks"`
	Forwarded float64 `json:"forwarded"`
	// P99Seconds bounds how long 99 of 100 forwarded checks took since it started.
	P99Seconds   float64 `json:"p99_seconds"`
	Reservations int     `json:"reservations"`
	Policies     string  `json:"policies"`
	Digest       string  `json:"digest"`
	Version      string  `json:"version"`
}

// IsAway says that the node is silent, lost or gone.
func (n *Node) IsAway() bool { return n.State == Silent || n.State == Lost || n.State == Gone }

// Move counts partitions that From had and To has. Both may be the same, and "" is nobody.
type Move struct {
	From       string `json:"from"`
	To         string `json:"to"`
	Partitions int    `json:"partitions"`
}

// Event is something that has changed. If it has a Key, its Text goes on from that: "acme" "used up api."
type Event struct {
	Time time.Time `json:"time"`
	Key  string    `json:"key,omitempty"`
	Text string    `json:"text"`
}

// WithoutKeys returns a copy for shared screens, in which no key is named.
func (o *Overview) WithoutKeys() *Overview {
	c := *o
	c.Keys, c.Events = slices.Clone(o.Keys), slices.Clone(o.Events)
	for i, k := range c.Keys {
		if k.Key != Everybody {
			c.Keys[i].Key = k.Hash
		}
	}
	for i, e := range c.Events {
		if e.Key != "" && e.Key != Everybody {
			c.Events[i].Key = "A key"
		}
	}
	c.Breakers = anonymous(o.Breakers)
	c.Conclude()
	return &c
}

// Conclude sets Fullness and Health by the figures.
func (o *Overview) Conclude() { o.Fullness, o.Health = o.withBreakers(o.fullness()), o.health() }
