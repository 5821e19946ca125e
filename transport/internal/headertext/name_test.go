package headertext

import "testing"

func TestName(t *testing.T) {
	for name, want := range map[string]string{
		"": "", "acme": "acme", "acme inc": "acme inc", "acme ": "acme%20", "  a b ": "%20%20a b%20", " ": "%20",
	} {
		if got := Name(name); got != want {
			t.Errorf("Name(%q) = %q, want %q", name, got, want)
		}
	}
}
