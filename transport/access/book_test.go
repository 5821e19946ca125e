package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func record(t testing.TB, text string, token Token) Record {
	t.Helper()
	if token.Name == "" {
		token.Name = strings.TrimPrefix(text, Prefix)
	}
	r, err := NewRecord(text, token)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestBooksConverge: nodes that have heard the same come to the same, in whatever order and how often they heard it, and what one of them has revoked stays
// revoked.
func TestBooksConverge(t *testing.T) {
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	rapid.Check(t, func(rt *rapid.T) {
		events := rapid.SliceOf(rapid.Custom(func(rt *rapid.T) Record {
			r := record(t, fmt.Sprint("token", rapid.IntRange(0, 5).Draw(rt, "token")), Token{Role: Check})
			if after := rapid.IntRange(-3, 3).Draw(rt, "revoked"); after > 0 {
				r.Revoked = begin.Add(time.Duration(after) * time.Second)
			}
			return r
		})).Draw(rt, "events")
		var one, other *Book
		for _, e := range events {
			one = one.With([]Record{e})
		}
		for _, e := range rapid.Permutation(events).Draw(rt, "order") {
			other = other.With([]Record{e})
			other = other.With(one.Records()[:rapid.IntRange(0, len(one.Records())).Draw(rt, "heard")])
		}
		if one.Digest() != other.Digest() || len(one.Missing(other.Records())) > 0 {
			rt.Fatalf("%v and %v", one.Records(), other.Records())
		}
		if again := one.With(other.Records()); again != one {
			rt.Fatalf("what is known changes the book: %v", again.Records())
		}
		for _, e := range events {
			if !e.Revoked.IsZero() && one.entries[e.Hash].Revoked.IsZero() {
				rt.Fatalf("%v is not revoked", e)
			}
		}
	})
}

func TestMissing(t *testing.T) {
	a, b := record(t, "a", Token{Role: Check}), record(t, "b", Token{Role: Check})
	revoked := a
	revoked.Revoked = time.Unix(9, 0)
	book := new(Book).With([]Record{revoked, b})
	if got := book.Missing([]Record{a}); len(got) != 2 {
		t.Errorf("who has a, and not that it was revoked, lacks %v", got)
	}
	if got := book.Missing([]Record{revoked, b}); len(got) != 0 {
		t.Errorf("who has all lacks %v", got)
	}
}

// TestTokenOfNewerVersion: a token that says more than this version knows is refused, and goes on as it was to other nodes.
func TestTokenOfNewerVersion(t *testing.T) {
	r := record(t, "a", Token{Role: Admin})
	r.Token = json.RawMessage(strings.Replace(string(r.Token), "{", `{"only_on_mondays":true,`, 1))
	book := new(Book).With([]Record{r})
	if _, err := New(Config{Now: time.Now, Book: func() *Book { return book }}).lookup(book, "a"); !errors.Is(err, errNewer) {
		t.Errorf("it is let in: %v", err)
	}
	if got := book.Records()[0].Token; string(got) != string(r.Token) {
		t.Errorf("it goes on as %s", got)
	}
	if list := book.List(); !list[0].Unknown || list[0].Name != "a" {
		t.Errorf("it is listed as %+v", list[0])
	}
}

func TestValidate(t *testing.T) {
	for text, token := range map[string]Token{
		"name":                {Role: Check},
		"name: want":          {Name: "a\x1b[31m", Role: Check},
		`role is "root"`:      {Name: "a", Role: "root"},
		"policies: only":      {Name: "a", Role: Admin, Policies: []string{"api"}},
		"policies: want":      {Name: "a", Role: Check, Policies: []string{""}},
		"rate":                {Name: "a", Role: Check, Rate: "many"},
		"rate is 0/s":         {Name: "a", Role: Check, Rate: "0/s"},
		"networks: want at m": {Name: "a", Role: Check, Networks: make([]netip.Prefix, 1)},
	} {
		if err := token.Validate(); !errors.Is(err, ErrToken) || !strings.Contains(err.Error(), text) {
			t.Errorf("%+v: %v, want one about %q", token, err, text)
		}
	}
}

// TestText: a text has a prefix that scanners find, and 160 random bits.
func TestText(t *testing.T) {
	seen := make(map[string]bool)
	for range 1000 {
		text := NewText()
		if seen[text] || len(text) != textBytes || !strings.HasPrefix(text, "drossel_") {
			t.Fatalf("%q", text)
		}
		seen[text] = true
	}
}
