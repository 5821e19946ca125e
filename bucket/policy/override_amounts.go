package policy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// Amounts is an override that names no limit, such as {"rate": "50/s", "quota": "5000/month"}. A limit in code
// takes no other kind. It applies to a policy too, so it outlasts the replacement of that limit.
//
// A rate changes the key's rate of the same period, or else its only rate. The quota changes its only quota. A
// rate of 0 covers all limits.
type Amounts struct {
	Rates     []bucket.Limit
	Quota     *bucket.Limit
	Unlimited bool
	// ForPeriod, unless it is 0, is the period of the only rate that the key had when the first of Rates was set. It
	// keeps changing that rate if the key gains others.
	ForPeriod time.Duration
}

// ErrNotAmounts is the error of ParseAmounts for an override of another kind.
var ErrNotAmounts = errors.New(`a limit in code takes --rate, --quota or --unlimited, in the API {"rate": "50/s"}, ` +
	`{"quota": "5000/month"} or {"unlimited": true}: for anything else, write a policy of that name`)

// ParseAmounts parses an override in JSON or YAML. The error is ErrNotAmounts, or says what is wrong with an amount.
func ParseAmounts(text string) (a Amounts, err error) {
	fields, ok := readAmounts(text)
	if !ok {
		return a, ErrNotAmounts
	}
	a.Unlimited = fields.Unlimited
	if fields.Rate != "" {
		first, others, err := ParseWindows(fields.Rate)
		if err != nil {
			return a, err
		}
		a.Rates = append([]bucket.Limit{first}, others...)
	}
	if slices.ContainsFunc(a.Rates, func(l bucket.Limit) bool { return l.Algorithm != bucket.TokenBucket }) {
		return a, errors.New("an override changes only the amount of a rate: remove sliding or paced")
	}
	if fields.ForPeriod != "" {
		if a.ForPeriod, err = time.ParseDuration(fields.ForPeriod); err != nil || a.ForPeriod <= 0 || a.Rates == nil {
			return a, errors.New(`for_period needs a rate, and a duration such as "1h"`)
		}
	}
	if fields.Quota != "" {
		quota, err := ParseQuota(fields.Quota)
		a.Quota = &quota
		return a, err
	}
	return a, nil
}

// String returns the text to store.
func (a Amounts) String() string {
	fields := amountText{Unlimited: a.Unlimited}
	var rates []string
	for _, l := range a.Rates {
		rates = append(rates, FormatRate(l))
	}
	fields.Rate = strings.Join(rates, "; ")
	if a.Quota != nil {
		fields.Quota = FormatWindow(*a.Quota)
	}
	if a.ForPeriod != 0 {
		fields.ForPeriod = a.ForPeriod.String()
	}
	return encodeJSON(fields)
}

func deniesAll(rate bucket.Limit) bool { return rate.Count == 0 }

// Over returns a with the amounts of an earlier override that it leaves alone. limits are those of the key, as far
// as they are known.
func (a Amounts) Over(earlier Amounts, limits []bucket.Limit) Amounts {
	if a.Unlimited {
		return a
	}
	if a.Quota == nil {
		a.Quota = earlier.Quota
	}
	if slices.ContainsFunc(a.Rates, deniesAll) {
		return a
	}
	rates := slices.DeleteFunc(slices.Clone(limits), func(l bucket.Limit) bool { return l.Algorithm == bucket.CalendarWindow })
	if len(a.Rates) > 0 && len(rates) == 1 { // any rate changes that one
		if len(a.Rates) == 1 && a.Rates[0].Per != rates[0].Per && a.ForPeriod == 0 {
			a.ForPeriod = rates[0].Per
		}
		return a
	}
	isReplaced := func(old bucket.Limit) bool {
		return slices.ContainsFunc(a.Rates, func(l bucket.Limit) bool {
			return deniesAll(old) || PeriodClass(l) == PeriodClass(old)
		})
	}
	if len(earlier.Rates) > 0 && !isReplaced(earlier.Rates[0]) {
		a.ForPeriod = earlier.ForPeriod
	}
	a.Rates = append(slices.DeleteFunc(slices.Clone(earlier.Rates), isReplaced), a.Rates...)
	return a
}

// Change returns a limit with the amount that a gives it, and reports whether it gives any. isOnly is set if the key
// has no other limit of that kind.
func (a Amounts) Change(l bucket.Limit, isOnly bool) (_ bucket.Limit, changed bool) {
	isQuota := l.Algorithm == bucket.CalendarWindow
	var amount bucket.Limit
	switch same := slices.IndexFunc(a.Rates, func(rate bucket.Limit) bool { return rate.Per == l.Per }); {
	case slices.ContainsFunc(a.Rates, deniesAll):
		amount = bucket.Limit{Per: l.Per, Calendar: l.Calendar}
	case isQuota && isOnly && a.Quota != nil:
		amount = *a.Quota
	case !isQuota && same >= 0:
		amount = a.Rates[same]
	case !isQuota && a.ForPeriod != 0 && a.ForPeriod == l.Per:
		amount = a.Rates[0]
	case !isQuota && isOnly && len(a.Rates) > 0:
		amount = a.Rates[len(a.Rates)-1]
	default:
		return l, false
	}
	l.Count = amount.Count
	l.Burst = amount.Count
	l.Per = amount.Per
	l.Calendar = amount.Calendar
	if l.Calendar != bucket.Month {
		l.Starts = 0
	}
	if l.Count == 0 && l.Algorithm == bucket.Pacer { // a pacer always admits one request
		l = bucket.Limit{Per: l.Per}
	}
	return l, true
}

// ChangeAll is Change for all limits of a key. It returns the indexes of those that have changed. The error
// names an amount that changes none.
func (a Amounts) ChangeAll(limits []bucket.Limit) (after []bucket.Limit, changed []int, err error) {
	quotas := 0
	for _, l := range limits {
		if l.Algorithm == bucket.CalendarWindow {
			quotas++
		}
	}
	rates := len(limits) - quotas
	after = slices.Clone(limits)
	for i, l := range limits {
		var ok bool
		isOnly := l.Algorithm == bucket.CalendarWindow && quotas == 1 || l.Algorithm != bucket.CalendarWindow && rates == 1
		if after[i], ok = a.Change(l, isOnly); ok {
			changed = append(changed, i)
		}
	}
	if slices.ContainsFunc(a.Rates, deniesAll) {
		return after, changed, nil
	}
	for i, rate := range a.Rates {
		isMeant := func(l bucket.Limit) bool { return l.Per == rate.Per || i == 0 && l.Per != 0 && l.Per == a.ForPeriod }
		if rates != 1 && !slices.ContainsFunc(limits, isMeant) {
			err = fmt.Errorf("the key has %d rates, and none with the period of %s", rates, FormatRate(rate))
		}
	}
	if a.Quota != nil && quotas != 1 {
		err = fmt.Errorf("the key has %d quotas, so %s changes none", quotas, FormatWindow(*a.Quota))
	}
	if err != nil {
		err = fmt.Errorf("%w: give an amount for one of %s", err, FormatWindows(limits))
	}
	return after, changed, err
}

// amountText is the stored form of Amounts.
type amountText struct {
	ForPeriod string `json:"for_period,omitempty" yaml:"for_period"`
	Quota     string `json:"quota,omitempty"`
	Rate      string `json:"rate,omitempty"`
	Unlimited bool   `json:"unlimited,omitempty"`
}

// readAmounts reports false unless text has amounts, or else "unlimited", and no other field.
func readAmounts(text string) (fields amountText, ok bool) {
	if len(text) > MaxStoredBytes || strings.Contains(text, "limits") || strings.Contains(text, TierAttribute) {
		return fields, false
	}
	d := yaml.NewDecoder(strings.NewReader(unescapeSlashes(text)))
	d.KnownFields(true)
	err := d.Decode(&fields)
	return fields, err == nil && fields.Unlimited != (fields.Rate+fields.Quota != "")
}

// IsAmounts reports whether an override has the form of Amounts.
func IsAmounts(text string) bool {
	_, ok := readAmounts(text)
	return ok
}

// isRateOrQuota is IsAmounts, but false for "unlimited", which policies read like their own overrides.
func isRateOrQuota(text string) bool {
	fields, ok := readAmounts(text)
	return ok && !fields.Unlimited
}

// withLimitNames converts Amounts to a map of the limits of variant that they change. It returns other overrides
// as they are. An amount that changes no limit is an error if mode is toSet, or if all are such.
func withLimitNames(text string, variant *Policy, mode purpose) (string, error) {
	if !isRateOrQuota(text) {
		return text, nil
	}
	a, err := ParseAmounts(text)
	if err != nil {
		return "", err
	}
	names, limits := a.meantFor(variant)
	after, changed, err := a.ChangeAll(limits)
	if len(changed) == 0 || err != nil && mode == toSet {
		return "", cmp.Or(err, errors.New("the key has no rate or quota"))
	}
	byName := make(map[string]amountText)
	for _, i := range changed {
		byName[names[i]] = amountText{Rate: FormatRate(after[i])}
		if after[i].Algorithm == bucket.CalendarWindow {
			byName[names[i]] = amountText{Quota: FormatWindow(after[i])}
		}
	}
	return encodeJSON(map[string]any{"limits": byName}), nil
}

// meantFor returns the limits of a variant that a can change. An amount states no unit, but a block has to hold
// whatever the limits count.
func (a Amounts) meantFor(variant *Policy) (names []string, limits []bucket.Limit) {
	for _, l := range variant.ownLimits() {
		isMeant := unitOf(l.Unit) == Requests || slices.ContainsFunc(a.Rates, deniesAll)
		if isMeant && !l.Credits && !l.InFlight {
			names = append(names, l.Name)
			limits = append(limits, l.Limit)
		}
	}
	return names, limits
}

// SettleAmounts is Settle, but leaves the result in the form of Amounts if both texts have it. It then applies to a
// limit in code too.
func (p *Policy) SettleAmounts(old, text string) (Settled, error) {
	s, err := p.Settle(old, text)
	earlier, oldErr := ParseAmounts(old)
	if a, newErr := ParseAmounts(text); err == nil && newErr == nil && (old == "" || oldErr == nil) {
		_, limits := a.meantFor(p.enforcedRates)
		s.Text = a.Over(earlier, limits).String()
	}
	return s, err
}

// TakesAmounts returns an error unless each amount of an override changes a limit of p. Other overrides pass.
func (p *Policy) TakesAmounts(text string) error {
	_, err := withLimitNames(text, p.enforcedRates, toSet)
	return err
}
