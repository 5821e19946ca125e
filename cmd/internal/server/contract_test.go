package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

type jsonObject = map[string]any

// A contract sends requests to a handler, and validates them and their responses against the
// handler's OpenAPI description.
type contract struct {
	t          *testing.T
	handler    http.Handler
	document   jsonObject
	compiler   *jsonschema.Compiler
	operations []*apiOperation
}

type apiOperation struct {
	method, path string
	pattern      *regexp.Regexp // matches the path of a request
	pointer      string         // the JSON pointer of spec
	spec         jsonObject
	succeeded    bool
}

func (op *apiOperation) has(status int) bool {
	return op.spec["responses"].(jsonObject)[strconv.Itoa(status)] != nil
}

var wildcard = regexp.MustCompile(`\{\w+\}`)

// generalHeaders need no description.
var generalHeaders = []string{
	"Accept", "Cache-Control", "Connection", "Content-Type", "Content-Security-Policy", "Referrer-Policy", "Vary",
	"Www-Authenticate", "X-Content-Type-Options",
}

func newContract(t *testing.T, h http.Handler) *contract {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/openapi.json", nil))
	document, err := jsonschema.UnmarshalJSON(w.Body)
	if err != nil || w.Code != http.StatusOK {
		t.Fatalf("GET /openapi.json: status %d, %v", w.Code, err)
	}
	c := &contract{t: t, handler: h, document: document.(jsonObject), compiler: jsonschema.NewCompiler()}
	forbidUnknownFields(document)
	c.compiler.DefaultDraft(jsonschema.Draft2020)
	c.compiler.AssertFormat()
	if err := c.compiler.AddResource("urn:api", document); err != nil {
		t.Fatal(err)
	}
	paths := c.document["paths"].(jsonObject)
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		item := paths[path].(jsonObject)
		for _, method := range slices.Sorted(maps.Keys(item)) {
			c.operations = append(c.operations, &apiOperation{
				method: strings.ToUpper(method), path: path, spec: item[method].(jsonObject),
				pattern: regexp.MustCompile("^" + wildcard.ReplaceAllString(path, "[^/]+") + "$"),
				pointer: "#/paths/" + pointerToken(path) + "/" + method,
			})
		}
	}
	return c
}

// forbidUnknownFields closes all object schemas. The published ones are open, so that clients accept
// the responses of newer versions.
func forbidUnknownFields(v any) {
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			forbidUnknownFields(e)
		}
	case jsonObject:
		for _, e := range v {
			forbidUnknownFields(e)
		}
		if v["type"] == "object" && v["properties"] != nil {
			v["additionalProperties"] = false
		}
	}
}

func pointerToken(name string) string { return url.PathEscape(strings.ReplaceAll(name, "/", "~1")) }

// validate checks a JSON text against the schema of the object at pointer.
func (c *contract) validate(pointer, text string) error {
	schema, err := c.compiler.Compile("urn:api" + pointer + "/schema")
	if err != nil {
		c.t.Fatal(err)
	}
	value, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		return err
	}
	return schema.Validate(value)
}

// An exchange is a request with its validated response.
type exchange struct {
	*httptest.ResponseRecorder
	t       *testing.T
	op      *apiOperation
	request *http.Request
}

// call sends a request that must match the description.
func (c *contract) call(status int, call, body string, headers ...string) exchange {
	c.t.Helper()
	x := c.send(call, body, headers...)
	x.expect(status)
	if err := c.checkRequest(x, body); err != nil {
		c.t.Errorf("%s %s: the request does not match the description: %v", call, body, err)
	}
	x.op.succeeded = x.op.succeeded || x.Code < 400
	return x
}

// rejected sends a request that both the description and the handler must reject.
func (c *contract) rejected(call, body string) {
	c.t.Helper()
	x := c.send(call, body)
	x.expect(http.StatusBadRequest)
	if c.checkRequest(x, body) == nil {
		c.t.Errorf("%s %.100s: the description accepts this invalid request", call, body)
	}
}

// send sends any request to a described operation, such as "GET /v1/why?id=1".
func (c *contract) send(call, body string, headers ...string) exchange {
	c.t.Helper()
	method, target, _ := strings.Cut(call, " ")
	r := httptest.NewRequest(method, "http://127.0.0.1"+target, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	i := slices.IndexFunc(c.operations, func(op *apiOperation) bool {
		return op.method == method && op.pattern.MatchString(r.URL.EscapedPath())
	})
	if i < 0 {
		c.t.Fatalf("%s is not described", call)
	}
	x := exchange{httptest.NewRecorder(), c.t, c.operations[i], r}
	c.handler.ServeHTTP(x.ResponseRecorder, r)
	if err := c.checkResponse(x); err != nil {
		c.t.Errorf("%s: the response does not match the description: %v\n%d %.500s", call, err, x.Code, x.Body)
	}
	return x
}

func (c *contract) checkRequest(x exchange, body string) (err error) {
	sent := map[string]map[string][]string{"query": x.request.URL.Query(), "header": x.request.Header.Clone()}
	parameters, _ := x.op.spec["parameters"].([]any)
	for i, p := range parameters {
		p := p.(jsonObject)
		name, in := p["name"].(string), p["in"].(string)
		if values, ok := sent[in][name]; ok {
			err = errors.Join(err, c.validate(fmt.Sprintf("%s/parameters/%d", x.op.pointer, i), parameterJSON(p, values)))
			delete(sent[in], name)
		} else if p["required"] == true && in != "path" {
			err = errors.Join(err, fmt.Errorf("%s is required", name))
		}
	}
	for in, rest := range sent {
		for name := range rest {
			if !slices.Contains(generalHeaders, name) {
				err = errors.Join(err, fmt.Errorf("unknown %s parameter %s", in, name))
			}
		}
	}
	if body != "" || x.op.spec["requestBody"] != nil {
		err = errors.Join(err, c.validate(x.op.pointer+"/requestBody/content/application~1json", body))
	}
	return err
}

// parameterJSON converts the values of a parameter or header to JSON of its declared type.
func parameterJSON(spec jsonObject, values []string) string {
	var value any = values[0]
	switch spec["schema"].(jsonObject)["type"] {
	case "integer", "boolean":
		return values[0]
	case "array":
		value = values
	}
	text, _ := json.Marshal(value) // strings can always be encoded
	return string(text)
}

func (c *contract) checkResponse(x exchange) (err error) {
	if !x.op.has(x.Code) {
		return errors.New("unknown status")
	}
	status := strconv.Itoa(x.Code)
	pointer, spec := x.op.pointer+"/responses/"+status, x.op.spec["responses"].(jsonObject)[status].(jsonObject)
	if ref, ok := spec["$ref"].(string); ok {
		shared := c.document["components"].(jsonObject)["responses"].(jsonObject)
		pointer, spec = ref, shared[strings.TrimPrefix(ref, "#/components/responses/")].(jsonObject)
	}

	rest := x.Header().Clone()
	headers, _ := spec["headers"].(jsonObject)
	for name, h := range headers {
		if values := rest.Values(name); values != nil {
			err = errors.Join(err, c.validate(pointer+"/headers/"+name, parameterJSON(h.(jsonObject), values)))
			rest.Del(name)
		}
	}
	for name := range rest {
		if !slices.Contains(generalHeaders, name) {
			err = errors.Join(err, fmt.Errorf("unknown header %s", name))
		}
	}

	content, _ := spec["content"].(jsonObject)
	switch kind, _, _ := mime.ParseMediaType(x.Header().Get("Content-Type")); {
	case content == nil && x.Body.Len() == 0:
	case content[kind] == nil:
		err = errors.Join(err, fmt.Errorf("unknown content type %q", kind))
	case strings.HasSuffix(kind, "json"):
		err = errors.Join(err, c.validate(pointer+"/content/"+pointerToken(kind), x.Body.String()))
	}
	return err
}

func (x exchange) expect(status int) {
	x.t.Helper()
	if x.Code != status {
		x.t.Errorf("%s %s: status %d, want %d: %.300s", x.request.Method, x.request.URL, x.Code, status, x.Body)
	}
}

// text returns a string field of the response.
func (x exchange) text(field string) string {
	x.t.Helper()
	var fields jsonObject
	err := json.Unmarshal(x.Body.Bytes(), &fields)
	text, ok := fields[field].(string)
	if !ok {
		x.t.Fatalf("%s: no field %s in %s (%v)", x.request.URL, field, x.Body, err)
	}
	return text
}
