package admin

import (
	"fmt"

	"github.com/drossel-dev/drossel/node/internal/settings/audit"
	"github.com/drossel-dev/drossel/node/internal/settings/credits"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/transport/access"
)

// recordMerges audits settings whose independent versions were combined.
func (o *Overrides) recordMerges(all []keystore.Merged) {
	byAction := make(map[string][]audit.Record)
	for _, m := range all {
		var r audit.Record
		switch {
		case m.Customer != nil:
			r = audit.Record{Action: audit.CustomerMerge, Key: []string{m.Customer.ID}, After: m.Customer.Summary()}
		case m.APIKey != nil:
			r = keyRecord(audit.APIKeyMerge, m.APIKey, nil)
		default:
			r = audit.Record{Action: audit.LimitsMerge, Name: m.Key.Policy, Key: redactKey(&m.Key)}
			r.After = auditText(expiry.Describe(m.Key.Text, o.cl.TimeOfDay()))
			if payments, _ := credits.Load(m.Key.Text).Remembered(); payments > 0 {
				r.After = joinWarnings(r.After, fmt.Sprint("top-ups: ", payments))
			}
		}
		if m.Removed {
			r.After = "removed"
		}
		r.Outcome = audit.Done
		r.Via = audit.ViaMerge
		byAction[r.Action] = append(byAction[r.Action], r)
	}
	for _, records := range byAction {
		o.log.Add(access.Who{}, records...)
	}
}
