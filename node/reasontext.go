package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/denials"
	"github.com/drossel-dev/drossel/node/overview"
)

// Summary answers in one or two sentences.
func (r *Reason) Summary() string {
	limit := overview.LimitName(r.Policy, r.LimitName)
	switch {
	case r.DecidedBy == policy.InvalidAPIKey.String():
		return "The request had no valid API key."
	case r.DecidedBy == policy.Breaker.String():
		return "An operator had opened the breaker of " + cmp.Or(r.Policy, "a policy") + ", which denies all its requests."
	case r.DecidedBy == policy.MissingKey.String():
		return "The request lacked a part of the key of policy " + r.Policy + "."
	case r.Shared && r.Degraded:
		return "A failure of the rate limiter was the cause."
	case r.Shared:
		return "A limit was used up that is not the tenant's own."
	case r.Level == nil && r.Policy == "":
		return "A failure was the cause: the node that knows the API key could not be asked."
	case r.Level == nil:
		return "A failure was the cause: the usage of the request could not be kept for the bill."
	case r.Degraded:
		return "A failure was involved: the counts of " + limit + " could not be reached, and its failure rule denied."
	case r.Never:
		return "The request cost more than " + limit + " ever admits."
	case r.Refusal == policy.BackendFails.String():
		return "Nearly all calls of the backend of " + r.Policy + " were failing, so its breaker had opened."
	case r.Refusal == policy.BackendFull.String():
		return fmt.Sprintf("The backend of %s had the %d calls that it takes at once.", r.Policy, r.Level.Limit)
	case r.Refusal == policy.KeptBack.String():
		return "What was left of " + limit + " was kept for better tiers."
	}
	text := fmt.Sprintf("%s had used up %s.", cmp.Or(r.Key, "Requests"), limit)
	switch r.Refusal {
	case policy.WaitTooLong.String():
		text += " The wait was too long."
	case policy.QueueFull.String():
		text += " The queue was full."
	}
	if u := r.UsedUp; u != nil {
		if all := slices.Concat(u.Routes, u.Models, u.Callers); len(all) > 0 {
			text += fmt.Sprintf(" %d %% were %s.", all[0].Percent, all[0].Name)
		}
	}
	return text
}

// ForCustomer returns an answer to send to whoever was denied. It names no node, no policy and nobody else.
func (r *Reason) ForCustomer() string {
	why := "the limit that applies to it was used up. Please spread your requests over more time, or ask us for a higher limit."
	switch {
	case r.DecidedBy == policy.InvalidAPIKey.String():
		why = "it had no valid API key."
	case r.DecidedBy == policy.Breaker.String():
		why = "we had paused this service. Please try again later."
	case r.DecidedBy == policy.MissingKey.String():
		why = "it did not say whom it was from."
	case r.Degraded || r.Level == nil && !r.Shared:
		why = "of a failure on our side. Please try again."
	case r.Never:
		why = "it was larger than the limit ever admits. Please send smaller requests."
	case r.Refusal == policy.BackendFull.String() || r.Refusal == policy.BackendFails.String():
		why = "our service could not take more. Please try again later."
	case r.Shared || r.Key == "":
		why = "a limit shared by all was used up. Please try again later."
	}
	return fmt.Sprintf("Your request at %s UTC was refused because %s Reference: %s.", r.Time.Format(time.DateTime), why, r.ID)
}

// WithoutKeys returns a copy for shared screens, which names neither the key nor callers or routes.
func (r Reason) WithoutKeys() Reason {
	if r.Route, r.Caller, r.Raise, r.Breaker = "", "", "", ""; r.Key != "" {
		r.Key = "The key"
	}
	if r.UsedUp != nil {
		u := *r.UsedUp
		r.UsedUp, u.Routes, u.Callers = &u, numbered("route", u.Routes), numbered("caller", u.Callers)
	}
	return r
}

func numbered(kind string, takers []Taker) []Taker {
	takers = slices.Clone(takers)
	for i := range takers {
		takers[i].Name = fmt.Sprint(kind, " ", i+1)
	}
	return takers
}

// raiseCommand returns the command that doubles the limit for the key of a denial. It is "" for limits that take more words than a rate or a quota.
func raiseCommand(p *policy.Policy, d *denials.Denial) string {
	l := d.Rule
	if l == nil || d.Money || d.Decision.Degraded || p.IsStrict() || l.Count == 0 || l.Burst > bucket.MaxTokens/2 {
		return ""
	}
	var numbers string
	switch {
	case l.Algorithm == bucket.TokenBucket:
		numbers = fmt.Sprintf("--rate %s --burst %d", policy.FormatRate(bucket.Limit{Count: 2 * l.Count, Per: l.Per}), 2*l.Burst)
	case l.Algorithm == bucket.CalendarWindow && l.Zone == "" && l.Starts <= 1 && l.Overage() == 0:
		numbers = fmt.Sprintf("--quota %d/%v", 2*l.Count, l.Calendar)
	}
	if numbers == "" || strings.HasPrefix(d.Name, "-") {
		return ""
	}
	return overview.Command(overview.Command("drossel limits set "+numbers+" --name", d.Name), append([]string{d.Policy}, d.Request.Parts...)...)
}
