package envoy

import (
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// metadata is what filters behind this one, and the access log, can read of the decision. It has nothing in it that a client wrote:
//
//	domain: edge
//	limits:
//	- {descriptor: 0, policy: edge.path, limit: edge.path, allowed: true, decided_by: lease}
//	- {descriptor: 2, policy: trial, limit: trial, allowed: true, decided_by: shadow, shadow_denied: true}
//	shadow_denied: true
//
// limits has the descriptors that some policy was for. descriptor is the place of one in the request, from 0; degraded: true is there if a
// failure rule decided, denial has the ID of a denial, and refusal and waited (in seconds) are those of the decision.
func metadata(domain string, a asked, ds []policy.Decision) *structpb.Struct {
	m := new(struct { // one allocation for what every answer has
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
			m.list.Values = append(m.list.Values, limitEntry(a.places[i], &ds[i]))
		}
	}
	if len(m.list.Values) > 0 {
		m.limits.Kind, m.limitsKind.ListValue = &m.limitsKind, &m.list
		m.all.Fields["limits"] = &m.limits
	}
	return &m.all
}

// limitEntry returns the entry of "limits" for the decision on a descriptor.
func limitEntry(descriptor int, d *policy.Decision) *structpb.Value {
	m := new(struct { // one allocation for what every entry has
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
	m.entry.Kind, m.entryKind.StructValue, m.fields.Fields = &m.entryKind, &m.fields, fields
	return &m.entry
}

// stringValue holds both parts of a string Value, which structpb.NewStringValue allocates apart.
type stringValue struct {
	value structpb.Value
	kind  structpb.Value_StringValue
}

func (v *stringValue) set(text string) *structpb.Value {
	v.value.Kind, v.kind.StringValue = &v.kind, text
	return &v.value
}
