package main

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var gatewayLink = regexp.MustCompile(`\]\(([./]*test/gateways/[^)#]+)`)

// linkedGatewayFiles returns the gateway files that the manual under root links to, by their paths
// from root.
func linkedGatewayFiles(t *testing.T, root string) (names []string) {
	t.Helper()
	const manual = "cmd/drossel/docs"
	pages, err := filesIn(filepath.Join(root, manual))
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if !strings.HasSuffix(page.name, ".md") {
			continue
		}
		for _, link := range gatewayLink.FindAllStringSubmatch(read(t, "", page.path), -1) {
			names = append(names, path.Join(manual, path.Dir(page.name), link[1]))
		}
	}
	if len(names) == 0 {
		t.Fatal("the manual links to no gateway file")
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestGatewayFilesMatchManual(t *testing.T) {
	const root = "../.."
	files, err := gatewayFiles(root)
	if err != nil {
		t.Fatal(err)
	}
	var shipped []string
	for _, f := range files {
		shipped = append(shipped, f.name)
	}
	slices.Sort(shipped)
	if linked := linkedGatewayFiles(t, root); !slices.Equal(shipped, linked) {
		t.Errorf("archives contain %q, but the manual links to %q", shipped, linked)
	}
}
