package record

import "testing"

func TestAbbreviate(t *testing.T) {
	for key, want := range map[string]string{
		"ann@example.com":       "ann@example.com",
		"sk-0123456789abcdefg":  "sk-0123456…",
		"aääääääääääääääääääää": "aääää…",
	} {
		if got := abbreviate(key); got != want {
			t.Errorf("abbreviate(%q) = %q, want %q", key, got, want)
		}
	}
}
