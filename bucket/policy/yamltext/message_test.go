package yamltext

import (
	"slices"
	"strings"
	"testing"
)

func TestSuggestions(t *testing.T) {
	known := []string{"rates", "rate", "ip", "on_unreachable"}
	for name, want := range map[string][]string{
		"rat":                    {"rate", "rates"},
		"on_unraechable":         {"on_unreachable"},
		"xy":                     nil,
		"burst":                  nil,
		strings.Repeat("r", 200): nil,
	} {
		if got := Suggestions(name, known); !slices.Equal(got, want) {
			t.Errorf("Suggestions(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestQuoteTruncates(t *testing.T) {
	if got, want := Quote("\n"+strings.Repeat("a", 99)), `"\n`+strings.Repeat("a", 63)+`"...`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
