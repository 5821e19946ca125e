package headers

import (
	"net/http"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Field is one header field.
type Field struct{ Name, Value string }

// Fields returns the fields that report these decisions in the chosen styles. Only styles with dates
// use now. Several decisions are those of several limits of one request: styles with room for one
// report the one that denied, or else the one nearest to denying. There are no fields if no limit
// applies to the client. Each name occurs once.
func Fields(chosen []Style, now time.Time, ds ...policy.Decision) []Field {
	w := format(chosen, func() time.Time { return now }, ds)
	defer w.release()
	if len(w.fields) == 0 {
		return nil
	}
	text, fields := string(w.text), make([]Field, len(w.fields))
	for i, f := range w.fields {
		fields[i] = Field{f.name.usual, text[f.from:f.to]}
	}
	return fields
}

// Set sets the Fields of these decisions in h, with two allocations. It calls now only for a style
// with dates.
func Set(h http.Header, chosen []Style, now func() time.Time, ds ...policy.Decision) {
	if len(ds) == 1 && len(chosen) == 2 && chosen[0] == Draft11 && chosen[1] == XRateLimit && setUsual(h, &ds[0]) {
		return
	}
	w := format(chosen, now, ds)
	if len(w.fields) > 0 {
		text, values := string(w.text), make([]string, len(w.fields))
		for i, f := range w.fields {
			values[i] = text[f.from:f.to]
			h[f.name.canonical] = values[i : i+1 : i+1]
		}
	}
	w.release()
}

// A fieldName has the spelling of its specification, and that of the keys of an http.Header.
type fieldName struct{ usual, canonical string }

func named(usual string) *fieldName { return &fieldName{usual, http.CanonicalHeaderKey(usual)} }

// A triple names the fields for a limit, its remainder and its reset.
type triple struct{ limit, remaining, reset *fieldName }

func tripleOf(prefix, suffix string) triple {
	return triple{named(prefix + "Limit" + suffix), named(prefix + "Remaining" + suffix), named(prefix + "Reset" + suffix)}
}

var (
	policyField       = named("RateLimit-Policy")
	rateLimitField    = named("RateLimit")
	usedField         = named("X-RateLimit-Used")
	resourceField     = named("X-RateLimit-Resource")
	shadowField       = named("X-RateLimit-Shadow")
	retryAfterMsField = named("Retry-After-Ms")
	shouldRetryField  = named("X-Should-Retry")

	draftFields    = tripleOf("RateLimit-", "")
	xFields        = tripleOf("X-RateLimit-", "")
	requestsFields = tripleOf("X-RateLimit-", "-Requests")
	tokensFields   = tripleOf("X-RateLimit-", "-Tokens")
)

// format returns a writer with the fields of ds. The caller releases it.
func format(chosen []Style, now func() time.Time, ds []policy.Decision) *writer {
	w := newWriter()
	if !slices.ContainsFunc(chosen, func(s Style) bool { return s != None }) {
		return w
	}
	if anyShadow(ds) {
		w.raw("denied").end(shadowField)
	}
	w.copies = append(w.copies, ds...)
	w.limits = appendBinding(w.limits, w.copies)
	one := mostPressing(w.limits)
	if one == nil {
		return w
	}
	for _, s := range chosen {
		switch s {
		case Draft11:
			w.list(w.limits, sameName, (*writer).quota).end(policyField)
			w.list(w.limits, sameName, func(w *writer, d *policy.Decision) { w.serviceLimit(d, ";r=", ";t=") }).end(rateLimitField)
		case Draft12:
			w.list(w.limits, sameName, (*writer).quota).end(policyField)
			w.list(w.limits, sameName, func(w *writer, d *policy.Decision) { w.serviceLimit(d, ";a=", ";w=") }).end(rateLimitField)
		case Draft07, Draft06:
			w.olderDraft(s, one)
		case XRateLimit:
			w.decimal(one.Limit).end(xFields.limit)
			w.decimal(one.Remaining).end(xFields.remaining)
			if one.Window > 0 {
				w.decimal(wholeSeconds(one.ResetAfter)).end(xFields.reset)
			}
		case GitHub:
			w.decimal(one.Limit).end(xFields.limit)
			w.decimal(one.Remaining).end(xFields.remaining)
			w.decimal(max(0, one.Limit-one.Remaining)).end(usedField)
			w.raw(plain(limitName(one))).end(resourceField)
			if one.Window > 0 {
				w.decimal(epoch(now(), effectiveWindow(one))).end(xFields.reset)
			}
		case EnvoyDraft03:
			w.integer(one.Limit)
			if windowed := w.filter(hasWindow); len(windowed) > 0 {
				w.raw(", ").list(windowed, sameName, (*writer).namedWindow)
			}
			w.end(xFields.limit)
			w.integer(one.Remaining).end(xFields.remaining)
			w.integer(wholeSeconds(effectiveWindow(one))).end(xFields.reset)
		case OpenAI:
			w.openAI(one)
		}
	}
	return w
}

// olderDraft writes Draft06 or Draft07.
func (w *writer) olderDraft(s Style, one *policy.Decision) {
	if windowed := w.filter(hasWindow); len(windowed) > 0 {
		w.list(windowed, sameLimit, (*writer).window).end(policyField)
	}
	switch reset := wholeSeconds(effectiveWindow(one)); {
	case one.Never && one.ResetAfter <= 0: // a reset is required, and 0 would invite an immediate retry
	case s == Draft07:
		w.raw("limit=").integer(one.Limit).raw(", remaining=").integer(one.Remaining).raw(", reset=").integer(reset)
		w.end(rateLimitField)
	default:
		w.integer(one.Limit).end(draftFields.limit)
		w.integer(one.Remaining).end(draftFields.remaining)
		w.integer(reset).end(draftFields.reset)
	}
}

// openAI writes the fields of a limit of requests, and of one of another unit.
func (w *writer) openAI(one *policy.Decision) {
	w.openAILimit(requestsFields, w.filter(func(d *policy.Decision) bool { return !countsTokens(d) }))
	// Money stands in for tokens only if it has denied, or if no limit counts tokens.
	tokens := w.filter(func(d *policy.Decision) bool { return countsTokens(d) && (d.Unit != policy.Price || !d.Allowed) })
	if len(tokens) == 0 {
		tokens = w.filter(countsTokens)
	}
	w.openAILimit(tokensFields, tokens)
	if !one.Allowed && !one.Never {
		w.decimal(int64(max(time.Millisecond, wholeMillis(one.RetryAfter)) / time.Millisecond)).end(retryAfterMsField)
	}
	if !one.Allowed && (one.Never || one.RetryAfter > time.Minute) {
		w.raw("false").end(shouldRetryField) // or the SDKs for Node sleep until the limit is renewed
	}
}

func (w *writer) openAILimit(names triple, limits []*policy.Decision) {
	if one := mostPressing(limits); one != nil {
		w.decimal(one.Limit).end(names.limit)
		w.decimal(one.Remaining).end(names.remaining)
		w.raw(wholeMillis(effectiveWindow(one)).String()).end(names.reset)
	}
}

func countsTokens(d *policy.Decision) bool { return d.Unit != "" && d.Unit != policy.Requests }

func hasWindow(d *policy.Decision) bool { return d.Window > 0 }

func (w *writer) quota(d *policy.Decision) {
	w.quoted(limitName(d)).raw(";q=").integer(d.Limit)
	if countsTokens(d) {
		w.raw(";qu=").quoted(d.Unit)
	}
	w.seconds(";w=", d.Window)
}

func (w *writer) serviceLimit(d *policy.Decision, left, within string) {
	w.quoted(limitName(d)).raw(left).integer(d.Remaining).seconds(within, untilMore(d))
}

func (w *writer) window(d *policy.Decision) { w.integer(d.Limit).seconds(";w=", d.Window) }

func (w *writer) namedWindow(d *policy.Decision) {
	w.window(d)
	w.raw(";name=").quoted(limitName(d))
}

// untilMore returns how long until more quota is available. After a denial it agrees with
// Retry-After, and so is never 0.
func untilMore(d *policy.Decision) time.Duration {
	if !d.Allowed && !d.Never {
		return max(1, d.RetryAfter)
	}
	return d.MoreAfter()
}

// effectiveWindow is the "reset" of the older styles: how long until the limit is full. Clients
// sleep that long if nothing remains, so then it is the time until a request can succeed.
func effectiveWindow(d *policy.Decision) time.Duration {
	if d.Remaining == 0 || !d.Allowed && !d.Never {
		return untilMore(d)
	}
	return d.ResetAfter
}

// limitName is the name that the limit goes by in fields and bodies.
func limitName(d *policy.Decision) string {
	switch {
	case d.LimitName != "":
		return d.LimitName
	case d.Policy != "":
		return d.Policy
	}
	return "default"
}
