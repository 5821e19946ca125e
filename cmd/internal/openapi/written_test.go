package openapi_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestWrittenSchemas covers the types that are not exported, and so cannot be derived: some schema
// must have all the fields of each one. Responses alone would not reveal a rare optional field.
func TestWrittenSchemas(t *testing.T) {
	all := slices.Collect(maps.Values(allSchemas(t)))
	files := token.NewFileSet()
	found := 0
	for _, pattern := range []string{"transport/web/*.go", "cmd/internal/api/*.go", "node/page/*.go", "transport/headers/denial.go"} {
		names, _ := filepath.Glob("../../../" + pattern)
		for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(file) {
				fields := jsonFields(n)
				if len(fields) == 0 {
					continue
				}
				found++
				if !slices.ContainsFunc(all, func(s object) bool {
					properties, _ := s["properties"].(object)
					return !slices.ContainsFunc(fields, func(f string) bool { return properties[f] == nil })
				}) {
					t.Errorf("%s: no schema in schemas.yaml has all of the fields %q", files.Position(n.Pos()), fields)
				}
			}
		}
	}
	if found < 30 {
		t.Errorf("found only %d types", found)
	}
}

// jsonFields returns the JSON names of a struct type, without those of its embedded structs.
func jsonFields(n ast.Node) (names []string) {
	if s, ok := n.(*ast.StructType); ok {
		for _, f := range s.Fields.List {
			if f.Tag != nil && f.Names != nil {
				name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ",")
				names = append(names, name)
			}
		}
	}
	return names
}

func TestEnums(t *testing.T) {
	all := allSchemas(t)
	for i := range 256 {
		for schema, value := range map[string]string{
			"DecidedBy": policy.DecidedBy(i).String(), "Refusal": policy.Refusal(i).String(),
		} {
			if value != "" && !slices.Contains(all[schema]["enum"].([]any), any(value)) {
				t.Fatalf("the schema %s is missing the value %q", schema, value)
			}
		}
	}
}

// TestNamesForGenerators finds the known name conflicts of openapi-generator without running it, as
// TestGeneratedClients in test/e2e does.
func TestNamesForGenerators(t *testing.T) {
	reserved := strings.Fields("Override Deprecated SuppressWarnings APIKey APIClient APIResponse BasicAuth Configuration")
	constants := make(map[string]string)
	for name, schema := range allSchemas(t) {
		if slices.Contains(reserved, name) {
			t.Errorf("generated Java or Go clients already use the name %s", name)
		}
		values, _ := schema["enum"].([]any)
		names, _ := schema["x-enum-varnames"].([]any)
		for i, value := range values {
			constant := strings.ToUpper(value.(string))
			if names != nil {
				if i >= len(names) || !strings.HasPrefix(names[i].(string), constant) {
					t.Fatalf("x-enum-varnames of %s does not match the value %s", name, value)
				}
				constant = names[i].(string)
			}
			if other := constants[constant]; other != "" {
				t.Errorf("%s and %s both have the constant %s: set x-enum-varnames", name, other, constant)
			}
			constants[constant] = name
		}
	}
}

// TestNoDefaults keeps optional fields optional: openapi-typescript requires a property that has a default.
func TestNoDefaults(t *testing.T) {
	for name, schema := range allSchemas(t) {
		properties, _ := schema["properties"].(object)
		for field, property := range properties {
			if p, _ := property.(object); p["default"] != nil {
				t.Errorf("%s.%s has a default: state it in the description instead", name, field)
			}
		}
	}
}
