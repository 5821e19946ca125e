package web

import (
	"bytes"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Decision is the JSON form of a policy.Decision.
type Decision struct {
	Allowed    bool     `json:"allowed"`
	Limit      int64    `json:"limit"`
	Remaining  int64    `json:"remaining"`
	RetryAfter *seconds `json:"retry_after,omitempty"` // nil if allowed, or if no wait can help
	ResetAfter seconds  `json:"reset_after"`
	Never      bool     `json:"never"`
	LimitName  string   `json:"limit_name"`
	Policy     string   `json:"policy"`
	DecidedBy  string   `json:"decided_by"`
	Degraded   bool     `json:"degraded"`
	Node       string   `json:"node"`
	Window     seconds  `json:"window"`
	Wait       *seconds `json:"wait,omitempty"` // delay before the request may proceed
	Overage    bool     `json:"overage"`
	Unit       string   `json:"unit"` // unit of the deciding limit; "" if there is none
	Denial     string   `json:"denial,omitempty"`
	Refusal    string   `json:"refusal,omitempty"`
	Waited     seconds  `json:"waited,omitzero"`

	Identity *identityJSON       `json:"identity,omitempty"`
	Limits   []policy.LimitUsage `json:"limits,omitzero"` // only for a look; an empty list differs from none

	ShadowDenied bool      `json:"shadow_denied"`
	HTTP         *httpJSON `json:"http,omitempty"`   // only on request
	Stream       bool      `json:"stream,omitempty"` // only on request
}

// identityJSON names the owner of the API key that was verified.
type identityJSON struct {
	User   string `json:"user,omitempty"`
	Tenant string `json:"tenant,omitempty"`
	Tier   string `json:"tier,omitempty"`
}

// NewDecision converts d.
func NewDecision(d policy.Decision) Decision {
	out := Decision{
		Allowed:    d.Allowed,
		Limit:      d.Limit,
		Remaining:  d.Remaining,
		ResetAfter: seconds(d.ResetAfter),
		Never:      d.Never,
		LimitName:  d.LimitName,
		Policy:     d.Policy,
		DecidedBy:  d.DecidedBy.String(),
		Degraded:   d.Degraded,
		Node:       d.Node,
		Window:     seconds(d.Window),
		Overage:    d.Overage,
		Unit:       d.Unit,
		Denial:     d.Denial.String(),
		Refusal:    d.Refusal.String(),
		Waited:     seconds(d.Waited),

		ShadowDenied: d.ShadowDenied,
	}
	if !d.Allowed && !d.Never {
		retry := seconds(d.RetryAfter)
		out.RetryAfter = &retry
	}
	if k := d.User; k != nil {
		out.Identity = &identityJSON{k.User, k.Tenant, k.Tier}
	}
	if d.Limits != nil {
		out.Limits = append([]policy.LimitUsage{}, *d.Limits...)
	}
	if d.Wait() > 0 {
		wait := seconds(d.Wait())
		out.Wait = &wait
	}
	return out
}

// seconds is a duration in protobuf's JSON format: seconds with up to nine decimals and no trailing
// zeros, such as "12.5s" or "90s".
type seconds time.Duration

// MarshalText implements encoding.TextMarshaler. It never fails.
func (s seconds) MarshalText() ([]byte, error) {
	text, n := make([]byte, 0, 24), uint64(s)
	if s < 0 {
		text, n = append(text, '-'), -n
	}
	text = strconv.AppendUint(text, n/1e9, 10)
	if frac, point := n%1e9, len(text); frac != 0 {
		// Adding 1e9 preserves the leading zeros. The decimal point then overwrites the 1.
		text = bytes.TrimRight(strconv.AppendUint(text, 1e9+frac, 10), "0")
		text[point] = '.'
	}
	return append(text, 's'), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *seconds) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	*s = seconds(d)
	return err
}
