package openapi_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"
	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/transport/access"
)

var update = flag.Bool("update", false, "rewrite openapi.json")

type object = map[string]any

// operations is the content of operations.yaml.
type operations struct {
	Info            object
	Tags            []object
	SecuritySchemes object            `yaml:"security_schemes"`
	Errors          map[string]string // descriptions by status
	Shared          any               // holds YAML anchors
	Operations      map[string]operation
}

// An operation is a short form of OpenAPI's Operation Object.
type operation struct {
	ID, Tag, Summary, Description string

	Parameters []object
	Body       string   // schema of the JSON request
	Returns    string   // schema of the JSON response with status 200
	Errors     []string // beside those of access control
	Responses  object   // further Response Objects, which replace generated ones
	DaemonOnly bool     `yaml:"daemon_only"`
}

func TestGenerated(t *testing.T) {
	want := generate(t)
	if *update {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile("openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	if diff := udiff.Unified("openapi.json", "generated", string(got), string(want)); diff != "" {
		t.Errorf("openapi.json is out of date: run go generate ./cmd/internal/openapi\n%s", diff)
	}
}

// Client generators omit each operation that uses an array without items.
func TestArraysHaveItems(t *testing.T) {
	var visit func(path string, v any)
	visit = func(path string, v any) {
		switch v := v.(type) {
		case []any:
			for _, item := range v {
				visit(path, item)
			}
		case object:
			types, _ := v["type"].([]any)
			if slices.Contains(append(types, v["type"]), "array") && v["items"] == nil {
				t.Errorf("%s has no items", path)
			}
			for name, child := range v {
				visit(path+"/"+name, child)
			}
		}
	}
	var description any
	if err := json.Unmarshal(generate(t), &description); err != nil {
		t.Fatal(err)
	}
	visit("#", description)
}

func generate(t *testing.T) []byte {
	var src operations
	readYAML(t, "operations.yaml", &src)
	paths, responses := map[string]object{}, object{}
	for call, op := range src.Operations {
		method, path, _ := strings.Cut(call, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = op.expand(t, call)
	}
	for status, description := range src.Errors {
		responses["Error"+status] = object{"description": description, "content": jsonContent("ErrorResponse")}
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(struct {
		OpenAPI    string            `json:"openapi"`
		Info       object            `json:"info"`
		Tags       []object          `json:"tags"`
		Paths      map[string]object `json:"paths"`
		Components object            `json:"components"`
	}{"3.1.0", src.Info, src.Tags, paths, object{
		"schemas": allSchemas(t), "responses": responses, "securitySchemes": src.SecuritySchemes,
	}})
	if err != nil {
		t.Fatal(err)
	}
	return bytes.ReplaceAll(b.Bytes(), []byte(`"$ref": "~`), []byte(`"$ref": "#/components/schemas/`))
}

// expand returns the Operation Object of a call such as "POST /v1/check".
func (op operation) expand(t *testing.T, call string) object {
	role, listed, known := api.Roles().Of(call)
	if !known {
		t.Errorf("%s is not a route", call)
	}
	notes, security, errors := []string{op.Description}, []object{}, op.Errors
	if op.DaemonOnly {
		notes = append(notes, "A node that is embedded in a Go program does not serve this route.")
	}
	if role == "" {
		notes = append(notes, "Needs no access token.")
	} else {
		roles := slices.Compact([]access.Role{role, access.Admin})
		roles = append(roles, slices.DeleteFunc(slices.Clone(listed), func(r access.Role) bool { return r == role })...)
		var names []string
		for _, r := range roles {
			names = append(names, fmt.Sprintf("`%s`", r))
			security = append(security, object{"bearer": []any{r}}, object{"header": []any{r}})
		}
		notes = append(notes, "Role: "+strings.Join(names, " or ")+".")
		errors = slices.Concat(errors, []string{"401", "403", "500", "503"})
	}

	responses := object{}
	if op.Returns != "" {
		responses["200"] = object{"description": "Success.", "content": jsonContent(op.Returns)}
	}
	for _, status := range errors {
		responses[status] = object{"$ref": "#/components/responses/Error" + status}
	}
	for status, r := range op.Responses {
		responses[status] = r
	}
	out := object{
		"operationId": op.ID, "tags": []string{op.Tag}, "summary": op.Summary, "security": security,
		"description": strings.TrimSpace(strings.Join(notes, "\n\n")), "responses": responses,
	}
	if op.Parameters != nil {
		out["parameters"] = op.Parameters
	}
	if op.Body != "" {
		out["requestBody"] = object{"required": true, "content": jsonContent(op.Body)}
	}
	return out
}

func jsonContent(schema string) object {
	return object{"application/json": object{"schema": ref(schema)}}
}

// ref returns a reference to a schema, in the short form of the YAML files.
func ref(schema string) object { return object{"$ref": "~" + schema} }

func readYAML(t *testing.T, name string, into any) {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}
