package api

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/web"
)

// A filler builds decisions in which each field has another value that is not zero.
type filler struct {
	t     *testing.T
	zero  []string // the paths of the fields to leave zero
	count int
	enums uint64
}

// leafValues creates values of the types whose parts cannot be set, or that have a syntax.
var leafValues = map[reflect.Type]func(n int) any{
	reflect.TypeFor[time.Time]():    func(n int) any { return time.Unix(int64(n), 0).UTC() },
	reflect.TypeFor[json.Number]():  func(n int) any { return json.Number(fmt.Sprint(n)) },
	reflect.TypeFor[netip.Prefix](): func(n int) any { return netip.MustParsePrefix(fmt.Sprintf("10.0.%d.0/24", n%256)) },
}

// eachLeaf visits the fields without parts in v. It allocates nil pointers and empty slices, so a missing
// part has zero fields. The windows of a window are omitted.
func eachLeaf(v reflect.Value, path string, visit func(path string, v reflect.Value)) {
	switch {
	case path == "Windows.Windows":
	case leafValues[v.Type()] != nil:
		visit(path, v)
	case v.Kind() == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		eachLeaf(v.Elem(), path, visit)
	case v.Kind() == reflect.Slice:
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		eachLeaf(v.Index(0), path, visit)
	case v.Kind() == reflect.Struct:
		for field, value := range v.Fields() {
			eachLeaf(value, strings.TrimPrefix(path+"."+field.Name, "."), visit)
		}
	default:
		visit(path, v)
	}
}

func (f *filler) set(path string, v reflect.Value) {
	f.count++
	switch {
	case leafValues[v.Type()] != nil:
		v.Set(reflect.ValueOf(leafValues[v.Type()](f.count)))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(path)
	case v.Kind() == reflect.Uint8: // decoders reject the values that an enum does not define
		f.enums++
		v.SetUint(f.enums)
	case v.CanInt():
		v.SetInt(int64(f.count))
	case v.CanUint():
		v.SetUint(uint64(f.count))
	case v.CanFloat():
		v.SetFloat(float64(f.count))
	case v.Kind() == reflect.Array && v.Type().Elem().Kind() == reflect.Uint8:
		for i := range v.Len() {
			v.Index(i).SetUint(uint64(f.count + i))
		}
	default:
		f.t.Fatalf("cannot fill %s: add its type %s to leafValues", path, v.Type())
	}
	if slices.Contains(f.zero, path) {
		v.SetZero()
	}
}

// filledDecision returns a decision in which only the fields with the given paths are zero.
func filledDecision(t *testing.T, zero ...string) (d policy.Decision) {
	f := filler{t: t, zero: zero}
	eachLeaf(reflect.ValueOf(&d).Elem(), "", f.set)
	for _, each := range []*policy.Decision{&d, &(*d.Windows)[0]} {
		if each.Never && !each.Allowed {
			each.RetryAfter = 0 // as Decision promises
		}
	}
	return d
}

// fieldsOf returns the fields without parts, by paths such as "User.Tier".
func fieldsOf(d policy.Decision) map[string]any {
	fields := make(map[string]any)
	eachLeaf(reflect.ValueOf(&d).Elem(), "", func(path string, v reflect.Value) { fields[path] = v.Interface() })
	return fields
}

// verdicts has the fields that are zero in an admission and in a denial, which encode RetryAfter differently.
var verdicts = [][]string{nil, {"Allowed", "Never", "Windows.Allowed", "Windows.Never"}}

// eachVariation passes each field of each verdict to visit, in a decision that has it and in one that has
// only this field cleared. Varying one field at a time tells the booleans apart.
func eachVariation(t *testing.T, visit func(path string, with, without policy.Decision)) {
	for _, zero := range verdicts {
		for path := range fieldsOf(policy.Decision{}) {
			if !slices.Contains(zero, path) {
				visit(path, filledDecision(t, zero...), filledDecision(t, slices.Concat(zero, []string{path})...))
			}
		}
	}
}

// lostInTransit returns the paths of the fields that send does not always preserve.
func lostInTransit(t *testing.T, send func(policy.Decision) policy.Decision) map[string]bool {
	lost := make(map[string]bool)
	eachVariation(t, func(_ string, with, without policy.Decision) {
		for _, d := range []policy.Decision{with, without} {
			received := fieldsOf(send(d))
			for path, value := range fieldsOf(d) {
				if !reflect.DeepEqual(received[path], value) {
					lost[path] = true
				}
			}
		}
	})
	return lost
}

// lostInResponse returns the paths of the fields that have no effect on a response of the HTTP API.
func lostInResponse(t *testing.T) map[string]bool {
	lost := make(map[string]bool)
	respond := httpResponder(t)
	eachVariation(t, func(path string, with, without policy.Decision) {
		if slices.Equal(respond(with), respond(without)) {
			lost[path] = true
		}
	})
	return lost
}

type fixedDecision struct {
	web.Limiter
	d policy.Decision
}

func (f *fixedDecision) Check(context.Context, policy.Request) (policy.Decision, error) {
	return f.d, nil
}

// httpResponder returns a function that returns the body with which the HTTP API reports a decision.
func httpResponder(t *testing.T) func(policy.Decision) []byte {
	limiter := new(fixedDecision)
	handler := web.Handler(limiter, web.Config{})
	return func(d policy.Decision) []byte {
		limiter.d = d
		w := httptest.NewRecorder()
		body := strings.NewReader(`{"policy": "api", "key": "ann"}`)
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/check", body))
		if w.Code != http.StatusOK {
			t.Fatalf("status %d: %s", w.Code, w.Body)
		}
		return w.Body.Bytes()
	}
}

func lostInGRPC(t *testing.T) map[string]bool {
	return lostInTransit(t, func(d policy.Decision) policy.Decision {
		var received drosselv1.Decision
		data, err := proto.Marshal(decisionToProto(d))
		if err == nil {
			err = proto.Unmarshal(data, &received)
		}
		if err == nil {
			d, err = decisionFromProto(&received)
		}
		if err != nil {
			t.Fatal(err)
		}
		return d
	})
}

func lostInHTTPClient(t *testing.T) map[string]bool {
	respond := httpResponder(t)
	return lostInTransit(t, func(d policy.Decision) policy.Decision {
		var received web.Decision
		if err := json.Unmarshal(respond(d), &received); err != nil {
			t.Fatal(err)
		}
		return decisionFromJSON(&received)
	})
}

// lostBetweenNodes encodes a decision as a call between nodes does.
func lostBetweenNodes(t *testing.T) map[string]bool {
	return lostInTransit(t, func(d policy.Decision) (received policy.Decision) {
		data, err := json.Marshal(d)
		if err == nil {
			err = json.Unmarshal(data, &received)
		}
		if err != nil {
			t.Fatal(err)
		}
		return received
	})
}

// An omission names fields that an encoding leaves out on purpose, with all their parts.
type omission struct{ fields, reason string }

// covers reports whether an omitted field includes a path, in the decision or in its windows.
func covers(field, path string) bool {
	return strings.HasPrefix(path+".", field+".") || strings.HasPrefix(path+".", "Windows."+field+".")
}

// TestEncodingsCarryAllFields fails for a new field of policy.Decision until each encoding has it.
func TestEncodingsCarryAllFields(t *testing.T) {
	keyDetails := omission{
		"User.Hash User.Addresses User.ExpiresAt User.Name User.Hint User.CreatedAt User.FirstHash User.Partial User.Restore",
		"a decision names only the owner of an API key",
	}
	headerInputs := omission{"Refills Windows", "they shape header fields, which the node renders for HTTP clients"}
	for _, encoding := range []struct {
		name    string
		lost    func(*testing.T) map[string]bool
		omitted []omission
	}{
		{"gRPC", lostInGRPC, []omission{keyDetails, {"Limits.RetryAt", "a look does not set it"}}},
		{"HTTP API", lostInResponse, []omission{keyDetails, headerInputs}},
		{"HTTP client", lostInHTTPClient, []omission{
			headerInputs,
			{"User Waited", "it decodes only charges and refunds of Customers, which verify no API key and never wait"},
			{"Limits", "they are no looks either"},
		}},
		{"between nodes", lostBetweenNodes, []omission{
			{"User Windows", "only the decision of Extend is relayed, which has neither an API key nor an inline limit"},
			{"Limits", "the node that receives a look reads them itself"},
		}},
	} {
		t.Run(encoding.name, func(t *testing.T) {
			lost := encoding.lost(t)
			unexplained := maps.Clone(lost)
			paths := slices.Sorted(maps.Keys(fieldsOf(policy.Decision{})))
			for _, o := range encoding.omitted {
				for field := range strings.FieldsSeq(o.fields) {
					parts := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !covers(field, path) })
					if len(parts) == 0 || slices.ContainsFunc(parts, func(path string) bool { return !lost[path] }) {
						t.Errorf("%s is carried or does not exist: remove it from the omission %q", field, o.reason)
					}
					for _, path := range parts {
						delete(unexplained, path)
					}
				}
			}
			for _, path := range slices.Sorted(maps.Keys(unexplained)) {
				t.Errorf("Decision.%s is dropped or changed: encode it, or list it as an omission", path)
			}
		})
	}
}

// TestClientsNameAllFields checks that the Node.js and Python clients read each field of the HTTP API's
// decision. TestWrittenSchemas does the same for the OpenAPI document.
func TestClientsNameAllFields(t *testing.T) {
	respond := httpResponder(t)
	fields := make(map[string]any)
	for _, zero := range verdicts {
		if err := json.Unmarshal(respond(filledDecision(t, zero...)), &fields); err != nil {
			t.Fatal(err)
		}
	}
	for _, client := range []struct{ file, declaration, field string }{
		{"../clients/node/src/decision.ts", `(?s)function toDecision\(.*?\n}`, `\banswer\.%s\b`},
		{"../clients/python/src/drossel/_decision.py", `(?s)\nclass Decision:.*?\n\n\n`, `\n    %s: `},
	} {
		text, err := os.ReadFile(client.file)
		if err != nil {
			t.Fatal(err)
		}
		declaration := regexp.MustCompile(client.declaration).Find(text)
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			if !regexp.MustCompile(fmt.Sprintf(client.field, name)).Match(declaration) {
				t.Errorf("%s does not read the field %q of a decision", client.file, name)
			}
		}
	}
}
