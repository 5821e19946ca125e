package envoy

import (
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/headertext"
)

// dynamicMetadata describes the decisions for later filters and the access log. It contains no
// client-controlled text:
//
//	domain: edge
//	limits:
//	- {descriptor: 0, policy: edge.path, limit: edge.path, allowed: true, decided_by: lease}
//	- {descriptor: 2, policy: trial, limit: trial, allowed: true, decided_by: shadow, shadow_denied: true}
//	shadow_denied: true
//
// "limits" lists the descriptors that matched a policy, and "descriptor" is the zero-based index in
// the request. Where they apply, an entry also has "degraded" (a fallback decided), "denial" (the
// denial ID), "refusal", and "waited" (in seconds).
func dynamicMetadata(domain string, checks checkSet, ds []policy.Decision) *structpb.Struct {
	m := new(struct { // one allocation for the parts of every response
		all          structpb.Struct
		domain       stringValue
		limits       structpb.Value
		limitsKind   structpb.Value_ListValue
		list         structpb.ListValue
		firstEntries [4]*structpb.Value
	})
	m.all.Fields = map[string]*structpb.Value{"domain": m.domain.set(domain)}
	m.list.Values = m.firstEntries[:0]
	for i := range ds {
		if ds[i].ShadowDenied {
			m.all.Fields["shadow_denied"] = structpb.NewBoolValue(true)
		}
		if ds[i].Policy != "" {
			m.list.Values = append(m.list.Values, limitEntry(checks.indexes[i], &ds[i]))
		}
	}
	if len(m.list.Values) > 0 {
		m.limits.Kind, m.limitsKind.ListValue = &m.limitsKind, &m.list
		m.all.Fields["limits"] = &m.limits
	}
	return &m.all
}

// addOwner adds "user", "tenant" and "tier" of a verified API key to the metadata, from which Envoy copies
// them to headers. owner may be nil.
func addOwner(metadata *structpb.Struct, owner *policy.APIKey) {
	if owner == nil {
		return
	}
	for _, field := range [...][2]string{{"user", owner.User}, {"tenant", owner.Tenant}, {"tier", owner.Tier}} {
		if field[1] != "" {
			metadata.Fields[field[0]] = new(stringValue).set(headertext.Name(field[1]))
		}
	}
}

// limitEntry returns the element of "limits" for one descriptor's decision.
func limitEntry(descriptor int, d *policy.Decision) *structpb.Value {
	m := new(struct { // one allocation for the parts of every entry
		entry, descriptor, allowed structpb.Value
		entryKind                  structpb.Value_StructValue
		descriptorKind             structpb.Value_NumberValue
		allowedKind                structpb.Value_BoolValue
		policy, decidedBy, limit   stringValue
		fields                     structpb.Struct
	})
	m.descriptor.Kind, m.descriptorKind.NumberValue = &m.descriptorKind, float64(descriptor)
	m.allowed.Kind, m.allowedKind.BoolValue = &m.allowedKind, d.Allowed
	fields := map[string]*structpb.Value{
		"descriptor": &m.descriptor,
		"policy":     m.policy.set(d.Policy),
		"allowed":    &m.allowed,
		"decided_by": m.decidedBy.set(d.DecidedBy.String()),
	}
	if d.LimitName != "" {
		fields["limit"] = m.limit.set(d.LimitName)
	}
	if d.ShadowDenied {
		fields["shadow_denied"] = structpb.NewBoolValue(true)
	}
	if id := d.Denial.String(); id != "" {
		fields["denial"] = new(stringValue).set(id)
	}
	if d.Refusal != policy.NoRefusal {
		fields["refusal"] = new(stringValue).set(d.Refusal.String())
	}
	if d.Waited > 0 {
		fields["waited"] = structpb.NewNumberValue(d.Waited.Seconds())
	}
	if d.Degraded {
		fields["degraded"] = structpb.NewBoolValue(true)
	}
	m.entry.Kind = &m.entryKind
	m.entryKind.StructValue = &m.fields
	m.fields.Fields = fields
	return &m.entry
}

// stringValue holds both parts of a string Value, which structpb.NewStringValue allocates
// separately.
type stringValue struct {
	value structpb.Value
	kind  structpb.Value_StringValue
}

func (v *stringValue) set(text string) *structpb.Value {
	v.value.Kind, v.kind.StringValue = &v.kind, text
	return &v.value
}
