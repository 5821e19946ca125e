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

// recordAll counts the results, and describes the first denial; without one, the first decision of a failure rule, of a limit, or at all.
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
			if failed++; err == nil {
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
	span.SetAttributes(attribute.Int("drossel.batch.size", len(results)), attribute.Int("drossel.batch.denied", denied), attribute.Int("drossel.batch.failed", failed))
	if d := cmp.Or(denial, degraded, limited, other); d != nil {
		span.SetAttributes(attributesOf(d)...)
	}
	t.recordError(span, err)
}

// maxNameBytes bounds names, because a request that brings its own limit chooses that of its policy.
const maxNameBytes = 256

func attributesOf(d *policy.Decision) []attribute.KeyValue {
	all := append(make([]attribute.KeyValue, 0, 9), attribute.Bool("drossel.degraded", d.Degraded))
	add := func(key, name string) {
		if name != "" { // one text that is not UTF-8 would fail the export of all spans in its batch
			all = append(all, attribute.String(key, strings.ToValidUTF8(name[:min(len(name), maxNameBytes)], string(utf8.RuneError))))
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
		all = append(all, attribute.Float64("drossel.waited", d.Waited.Seconds()))
	}
	if d.DecidedBy != policy.Unknown {
		add("drossel.decided_by", d.DecidedBy.String())
	}
	if d.Denial != (policy.DenialID{}) {
		add("drossel.denial", d.Denial.String())
	}
	if d.LimitName != "" {
		all = append(all, attribute.Int64("drossel.remaining", d.Remaining))
	}
	if d.ShadowDenied {
		all = append(all, attribute.Bool("drossel.shadow_denied", true))
	}
	return all
}

// recordFailure records that the backend has failed, which is no error of the limiter.
func recordFailure(ctx context.Context, span trace.Span) {
	if span.IsRecording() && policy.HasFailure(ctx) {
		span.SetAttributes(attribute.Bool("drossel.backend_failed", true))
	}
}

// recordError records the type of an error. Its text may quote a key.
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
