package openapi_test

import (
	"cmp"
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/cmd/internal/server"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/access"
)

// responseTypes are the exported types that routes return. The types of their fields are found by
// reflection.
var responseTypes = []any{
	access.Listed{}, doctor.Report{}, node.Applied{}, node.AuditPage{}, node.BreakerStatus{}, node.ForgottenKeys{},
	node.BlockStatus{}, node.EnforcementStatus{},
	node.BlockListStatus{},
	node.KeyUsage{}, node.LeasesStatus{}, node.MemberStatus{}, node.PartitionStatus{}, node.Reason{},
	node.RingStatus{}, node.TokenChange{}, node.UpgradeStatus{}, api.PolicyResponse{}, api.TokenResponse{},
	overview.Overview{}, policy.APIKey{}, policy.Decision{}, policy.Explained{}, policy.ResetResult{},
	policy.TopUpResult{}, server.Differences{},
	overview.Customer{}, overview.Matches{}, policy.CustomerPage{},
}

// schemas is the content of schemas.yaml.
type schemas struct {
	Written map[string]object  // by schema name
	Derived map[string]typeDoc // by Go type, such as "overview.Status"
}

// A typeDoc has what reflection cannot tell about a struct.
type typeDoc struct {
	Name   string // of the schema; the default is that of the type
	Title  string // its name in earlier releases, which some generators then keep
	About  string
	Fields map[string]string // descriptions by JSON name
}

// A deriver converts Go types to the schemas of their encoding by encoding/json.
type deriver struct {
	t      *testing.T
	docs   map[string]typeDoc
	unused map[string]typeDoc
	all    map[string]object
	types  map[string]reflect.Type // by schema name
}

func allSchemas(t *testing.T) map[string]object {
	var src schemas
	readYAML(t, "schemas.yaml", &src)
	d := deriver{t, src.Derived, maps.Clone(src.Derived), src.Written, map[string]reflect.Type{}}
	for _, v := range responseTypes {
		d.schema(reflect.TypeOf(v), false)
	}
	for name := range d.unused {
		t.Errorf("schemas.yaml describes %s, which no response contains", name)
	}
	for _, s := range d.all { // x-extends adds the properties of another schema
		if base, ok := s["x-extends"].(string); ok {
			maps.Copy(s["properties"].(object), d.all[base]["properties"].(object))
			s["required"] = append(s["required"].([]any), d.all[base]["required"].([]any)...)
			delete(s, "x-extends")
		}
	}
	return d.all
}

// schema returns the schema of typ. If nullable is set, it includes the encoding of a nil value.
func (d *deriver) schema(typ reflect.Type, nullable bool) object {
	orNull := func(kind string) any {
		if nullable {
			return []string{kind, "null"}
		}
		return kind
	}
	switch kind := typ.Kind(); {
	case kind == reflect.Pointer && nullable:
		return object{"anyOf": []object{d.schema(typ.Elem(), false), {"type": "null"}}}
	case kind == reflect.Pointer:
		return d.schema(typ.Elem(), true)
	case typ == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case typ == reflect.TypeFor[json.Number](), kind == reflect.Float64:
		return object{"type": "number"}
	case typ.Implements(reflect.TypeFor[json.Marshaler]()):
	case typ.Implements(reflect.TypeFor[encoding.TextMarshaler]()), kind == reflect.String:
		return object{"type": "string"}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return object{"type": "integer", "format": "int64"}
	case kind == reflect.Array:
		return object{"type": "array", "items": d.schema(typ.Elem(), true), "minItems": typ.Len(), "maxItems": typ.Len()}
	case kind == reflect.Slice:
		return object{"type": orNull("array"), "items": d.schema(typ.Elem(), true)}
	case kind == reflect.Map:
		return object{"type": orNull("object"), "additionalProperties": d.schema(typ.Elem(), true)}
	case kind == reflect.Struct:
		return d.component(typ)
	}
	d.t.Fatalf("cannot derive a schema for %v", typ)
	return nil
}

// component adds the schema of a struct, and returns a reference to it.
func (d *deriver) component(typ reflect.Type) object {
	doc := d.docs[typ.String()]
	name := cmp.Or(doc.Name, typ.Name())
	if d.all[name] == nil {
		s := object{"type": "object", "description": doc.About, "properties": object{}, "required": []any{}}
		if doc.Title != "" {
			s["title"] = doc.Title
		}
		d.all[name], d.types[name] = s, typ
		d.addFields(s, typ)
	}
	if d.types[name] != typ {
		d.t.Errorf("the schema name %s is taken: give %v another one in schemas.yaml", name, typ)
	}
	return ref(name)
}

func (d *deriver) addFields(s object, typ reflect.Type) {
	descriptions := maps.Clone(d.docs[typ.String()].Fields)
	delete(d.unused, typ.String())
	for f := range typ.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" {
			d.addFields(s, f.Type)
			continue
		}
		if !f.IsExported() || name == "-" {
			continue
		}
		name = cmp.Or(name, f.Name)
		always := !strings.Contains(options, "omit")
		if always {
			s["required"] = append(s["required"].([]any), name)
		}
		field := d.schema(f.Type, always)
		if description, ok := descriptions[name]; ok {
			field["description"] = description
			delete(descriptions, name)
		}
		s["properties"].(object)[name] = field
	}
	for name := range descriptions {
		d.t.Errorf("schemas.yaml describes the field %s, which %v does not have", name, typ)
	}
}
