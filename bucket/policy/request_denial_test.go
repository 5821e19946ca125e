package policy

import "testing"

func TestDenialIDAsTyped(t *testing.T) {
	for typed, want := range map[string]string{"7QK2-M9TD": "7QK2-M9TD", " 7qk2 m9td\n": "7QK2-M9TD", "OIL0–aaaa": "0110-AAAA", "7QK2-M9T": "", "7QK2-M9TDD": "", "7QK2-M9T!": ""} {
		var id DenialID
		if err := id.UnmarshalText([]byte(typed)); id.String() != want || (err == nil) != (want != "") {
			t.Errorf("%q is read as %q, %v", typed, id, err)
		}
	}
}

func FuzzDenialID(f *testing.F) {
	f.Add([]byte("7qk2-m9td"))
	f.Fuzz(func(t *testing.T, text []byte) {
		var id, again DenialID
		if id.UnmarshalText(text) == nil && (again.UnmarshalText([]byte(id.String())) != nil || again != id) {
			t.Errorf("%q is read as %q, and that as %q", text, id, again)
		}
	})
}
