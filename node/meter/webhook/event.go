package webhook

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
)

// The values of Event.Type.
const (
	ThresholdReached = "quota.threshold_reached"
	CreditsLow       = "credits.low"
)

// An Event is the body of a notification.
type Event struct {
	// ID is the same for one policy, limit, key, threshold, period and amount of the quota at all nodes of a
	// cluster, until the key is reset. It is also sent in the header webhook-id.
	ID   string `json:"id"`
	Type string `json:"type"`
	// Timestamp is when a node noticed that the threshold was reached.
	Timestamp time.Time `json:"timestamp"`
	Data      Data      `json:"data"`
}

// Data describes the threshold that a key has reached.
type Data struct {
	Policy string `json:"policy"`
	Limit  string `json:"limit"`
	Subject
	// Threshold is in percent of Quota.
	Threshold int `json:"threshold_percent,omitempty"`
	// Used and Quota are exact decimals in Unit. Quota does not include overage.
	Used  string `json:"used"`
	Quota string `json:"quota,omitempty"`
	Unit  string `json:"unit"`
	// PeriodStart and PeriodEnd bound the period of the quota.
	PeriodStart time.Time `json:"period_start,omitzero"`
	PeriodEnd   time.Time `json:"period_end,omitzero"`
	// Denied reports that Used is slightly below the threshold, but the quota denies requests already.
	Denied bool `json:"denied,omitempty"`
	// Shadow reports that the quota is in shadow mode, and denies nothing.
	Shadow bool `json:"shadow,omitempty"`
	// CreditsLow has these exact decimals instead of Threshold, Quota and the period.
	Balance     string `json:"balance,omitempty"`
	Granted     string `json:"granted,omitempty"`
	NotifyBelow string `json:"notify_below,omitempty"`
}

// A Subject identifies the customer. It contains no secrets.
type Subject struct {
	// Key is the key as policy.Policy.KeyText displays it.
	Key string `json:"key"`
	// Attributes has the parts of the key, the tier and the subject of usage events, by name. If the key has
	// a secret part, it has the user and the tenant instead.
	Attributes map[string]string `json:"attributes,omitempty"`
	// APIKeyHash is the hash under which the API key is registered, if the quota is counted by API key.
	APIKeyHash string `json:"api_key_hash,omitempty"`
}

// parse decodes a line of the spool.
func parse(text []byte) (meter.Event, error) {
	var e Event
	if err := json.Unmarshal(text, &e); err != nil {
		return meter.Event{}, err
	}
	if !isValidID(e.ID) {
		return meter.Event{}, errID
	}
	return meter.Event{ID: e.ID, Type: e.Type, Time: e.Timestamp, JSON: text}, nil
}

var errID = errors.New("the ID of a notification must be printable ASCII without spaces and dots")

// isValidID reports whether an ID fits into a header, and leaves the signed text unambiguous.
func isValidID(id string) bool {
	return id != "" && !strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' || r == '.' })
}
