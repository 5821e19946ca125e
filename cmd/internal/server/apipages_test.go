package server

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/api"
)

// TestAPIPages checks that the reference pages list each route and method with its role, and each
// error code.
func TestAPIPages(t *testing.T) {
	expectRow := func(page string, cells ...string) {
		t.Helper()
		text, err := os.ReadFile("../../drossel/docs/reference/" + page)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(strings.ReplaceAll(string(text), "| none |", "| `none` |")) {
			if !slices.ContainsFunc(cells, func(cell string) bool { return !strings.Contains(line, "`"+cell+"`") }) {
				return
			}
		}
		t.Errorf("%s has no row with %q", page, cells)
	}
	roleOf := func(call string) string {
		role, _, _ := api.Roles().Of(call)
		return cmp.Or(string(role), "none")
	}

	_, _, ls := startNode(t)
	c := newContract(t, ls.http.Handler)
	for _, op := range c.operations {
		if call := op.method + " " + op.path; !strings.HasPrefix(op.path, "/ui/") {
			expectRow("http-api.md", call, roleOf(call))
		}
	}
	for service, info := range ls.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			if !strings.HasPrefix(service, "grpc.") {
				expectRow("grpc-api.md", service, m.Name, roleOf("/"+service+"/"+m.Name))
			}
		}
	}
	codes := c.document
	for _, name := range []string{"components", "schemas", "Error", "properties", "code"} {
		codes = codes[name].(jsonObject)
	}
	for _, code := range codes["enum"].([]any) {
		expectRow("errors.md", code.(string))
	}
}
