package policy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// starts reads the billing day of a monthly quota: a day of the month, or the attribute that holds
// it.
func (r *reader) starts(n *yaml.Node, where string, l *Limit) {
	const want = "a day of the month, 1 to 31, or the attribute that holds the day, such as billing_day"
	if !r.expect(n, yaml.ScalarNode, where+"starts: ", want) {
		return
	}
	switch day, err := strconv.Atoi(n.Value); {
	case l.Calendar != bucket.Month:
		r.errorf(n, "%sstarts applies only to a monthly quota, such as quota: 10k/month: remove it", where)
	case err == nil && day >= 1 && day <= 31:
		l.Starts = uint8(day)
	case nameProblem(n.Value) != "" || strings.ContainsAny(n.Value[:1], "0123456789+-."):
		r.errorf(n, "%sstarts %s: want %s", where, quoted(n.Value), want)
	default:
		l.StartsBy = n.Value
	}
}

// startsProblem describes what is wrong with the StartsBy of limit i, or returns "".
func (p *Policy) startsProblem(i int) string {
	switch l := &p.Limits[i]; {
	case l.StartsBy == "":
	case l.Calendar != bucket.Month || l.Starts != 0:
		return "starts with an attribute applies only to a monthly quota without a fixed start day"
	case slices.ContainsFunc(p.Limits[:i], func(o Limit) bool { return o.StartsBy != "" && o.StartsBy != l.StartsBy }):
		return fmt.Sprintf("starts: %s, but an earlier limit uses a different attribute: "+
			"use the same one for all limits", quoted(l.StartsBy))
	}
	return ""
}

// StartsByRequest reports whether any limit takes its billing day from the request. p must belong
// to a Set.
func (p *Policy) StartsByRequest() bool { return p.startsBy != "" }

// BillingDay returns the day of the month on which the request's monthly quotas start. It is 1 if
// the request does not specify it, and 0 if the value is neither a day nor a date. p must belong to
// a Set.
func (p *Policy) BillingDay(req *Request) uint8 {
	if p.startsBy == "" {
		return 1
	}
	if req.BillingDay >= 1 && req.BillingDay <= 31 {
		return req.BillingDay
	}
	text := strings.TrimSpace(p.value(req, p.startsBy))
	switch {
	case text == "":
		return 1
	case len(text) == len(time.DateOnly):
		if date, err := time.Parse(time.DateOnly, text); err == nil {
			return uint8(date.Day())
		}
	default:
		if day, err := strconv.ParseUint(text, 10, 8); err == nil && day <= 31 {
			return uint8(day)
		}
	}
	return 0
}

// MissingBillingDay returns the name of the billing day's attribute if the request omits it, or
// else "". p must belong to a Set.
func (p *Policy) MissingBillingDay(req *Request) string {
	if p.startsBy == "" || req.BillingDay != 0 || strings.TrimSpace(p.value(req, p.startsBy)) != "" {
		return ""
	}
	return p.startsBy
}

func (p *Policy) checkBillingDay(req *Request) error {
	if p.startsBy == "" || p.BillingDay(req) != 0 {
		return nil
	}
	return fmt.Errorf("%w: attribute %s is %s, want a day of the month, 1 to 31, or a date such as 2026-03-17",
		ErrInvalid, p.startsBy, p.display(p.startsBy, p.value(req, p.startsBy)))
}
