package tracing

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func (t *Tracer) record(span trace.Span, d *policy.Decision, err error) {
	if err != nil {
		t.recordError(span, err)
	} else if span.IsRecording() {
		span.SetAttributes(attributesOf(d)...)
	}
}

// recordAll records the size and outcome of a batch, and describes one of its decisions. In order
// of preference, that is the first denial, the first fallback decision, the first decision by a
// limit, or the first decision.
func (t *Tracer) recordAll(span trace.Span, results []policy.Result) {
	if !span.IsRecording() {
		return
	}
	var denial, degraded, limited, other *policy.Decision
	var denied, failed int
	var err error
	for i := range results {
		switch d := &results[i].Decision; {
		case results[i].Err != nil:
			failed++
			if err == nil {
				err = results[i].Err
			}
		case !d.Allowed:
			denied++
			denial = cmp.Or(denial, d)
		case d.Degraded:
			degraded = cmp.Or(degraded, d)
		case d.LimitName != "":
			limited = cmp.Or(limited, d)
		default:
			other = cmp.Or(other, d)
		}
	}
	span.SetAttributes(
		attribute.Int("drossel.batch.size", len(results)),
		attribute.Int("drossel.batch.denied", denied),
		attribute.Int("drossel.batch.failed", failed),
	)
	if d := cmp.Or(denial, degraded, limited, other); d != nil {
		span.SetAttributes(attributesOf(d)...)
	}
	t.recordError(span, err)
}

// maxNameBytes truncates names, because a request with an inline limit can choose any policy name.
const maxNameBytes = 256

func attributesOf(d *policy.Decision) []attribute.KeyValue {
	attrs := append(make([]attribute.KeyValue, 0, 9), attribute.Bool("drossel.degraded", d.Degraded))
	add := func(key, name string) {
		if name != "" {
			// A single string that is not UTF-8 would fail the export of a whole batch of spans.
			name = strings.ToValidUTF8(name[:min(len(name), maxNameBytes)], string(utf8.RuneError))
			attrs = append(attrs, attribute.String(key, name))
		}
	}
	verdict := "denied"
	if d.Allowed {
		verdict = "allowed"
	}
	add("drossel.verdict", verdict)
	add("drossel.policy", d.Policy)
	add("drossel.limit", d.LimitName)
	add("drossel.node", d.Node)
	add("drossel.refusal", d.Refusal.String())
	if d.Waited > 0 {
		attrs = append(attrs, attribute.Float64("drossel.waited", d.Waited.Seconds()))
	}
	if d.DecidedBy != policy.Unknown {
		add("drossel.decided_by", d.DecidedBy.String())
	}
	if d.Denial != (policy.DenialID{}) {
		add("drossel.denial", d.Denial.String())
	}
	if d.LimitName != "" {
		attrs = append(attrs, attribute.Int64("drossel.remaining", d.Remaining))
	}
	if d.ShadowDenied {
		attrs = append(attrs, attribute.Bool("drossel.shadow_denied", true))
	}
	return attrs
}

// recordFailure records a failure of the backend. It is not an error of the limiter, so the span's
// status is unchanged.
func recordFailure(ctx context.Context, span trace.Span) {
	if span.IsRecording() && policy.HasFailure(ctx) {
		span.SetAttributes(attribute.Bool("drossel.backend_failed", true))
	}
}

// recordError records only the type of an error, because its message may quote a key.
func (t *Tracer) recordError(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		kind := t.errorType(err)
		span.SetAttributes(attribute.String("error.type", kind))
		span.SetStatus(codes.Error, kind)
	}
}

func (t *Tracer) errorType(err error) string {
	switch {
	case errors.Is(err, policy.ErrInvalid):
		return "invalid_argument"
	case errors.Is(err, policy.ErrUnknownPolicy):
		return "not_found"
	case errors.Is(err, policy.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	case errors.Is(err, context.DeadlineExceeded):
		return "deadline_exceeded"
	case t.otherError != nil:
		return t.otherError(err)
	}
	return "internal"
}
