package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// LimitsLister is optionally implemented by a LimitsStore to support GET /v1/limits.
type LimitsLister interface {
	// ListLimits returns a page of the keys that have overrides.
	ListLimits(ctx context.Context, q policy.KeyQuery) (policy.KeyPage, error)
}

// LimitsPlanner is optionally implemented by a LimitsStore to support POST /v1/limits with
// "dry_run": true.
type LimitsPlanner interface {
	// PlanLimits returns what SetLimits would change for each key, in order. It changes nothing.
	PlanLimits(ctx context.Context, keys []policy.KeyLimits) []policy.KeyChange
}

// keyChange is the JSON form of a planned change. Was and Limits are the old and the new override,
// or null for none.
type keyChange struct {
	Was     json.RawMessage `json:"was"`
	Limits  json.RawMessage `json:"limits"`
	Dropped []string        `json:"dropped,omitempty"`
}

// An overrideCache maps the text of an override to its canonical JSON, in which equivalent
// overrides are identical. Most keys of a response share a few texts.
type overrideCache map[string]json.RawMessage

func (s overrideCache) get(text string) json.RawMessage {
	if text == "" {
		return json.RawMessage("null")
	}
	if _, known := s[text]; !known {
		s[text] = rawJSON(policy.CanonicalStored(text))
	}
	return s[text]
}

func (s overrideCache) change(c *policy.KeyChange) keyChange {
	return keyChange{s.get(c.Was), s.get(c.Text), strings.Fields(c.Dropped)}
}

// listedKeys is the JSON form of a page of keys.
type listedKeys struct {
	Keys    []listedKey `json:"keys"`
	Next    string      `json:"next,omitempty"`
	Unnamed int         `json:"unnamed,omitempty"`
}

type listedKey struct {
	Policy string    `json:"policy"`
	Parts  []*string `json:"parts"` // null for a secret
	// Base64 repeats the parts if any of them is not valid UTF-8.
	Base64 [][]byte        `json:"parts_base64,omitempty"`
	Limits json.RawMessage `json:"limits"`
	Number uint64          `json:"number"`
}

func (s *server) listLimits(lister LimitsLister) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q, err := keyQuery(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		page, err := lister.ListLimits(r.Context(), q)
		out := listedKeys{Keys: make([]listedKey, len(page.Keys)), Next: page.Next, Unnamed: page.Unnamed}
		texts := overrideCache{}
		for i := range page.Keys {
			out.Keys[i] = texts.listed(&page.Keys[i])
		}
		s.reply(w, r, out, err)
	}
}

func (s overrideCache) listed(k *policy.ListedKey) listedKey {
	out := listedKey{Policy: k.Policy, Parts: make([]*string, len(k.Parts)), Limits: s.get(k.Text), Number: k.Number}
	for i := range k.Parts {
		if k.Secret == nil || !k.Secret[i] {
			out.Parts[i] = &k.Parts[i]
		}
	}
	if slices.ContainsFunc(k.Parts, func(part string) bool { return !utf8.ValidString(part) }) {
		for _, part := range k.Parts {
			out.Base64 = append(out.Base64, []byte(part))
		}
	}
	return out
}

// keyQuery parses the query of GET /v1/limits.
func keyQuery(r *http.Request) (q policy.KeyQuery, err error) {
	query, err := filtersOf(r)
	if err != nil {
		return q, err
	}
	for name, values := range query {
		value := values[len(values)-1]
		switch name {
		case "policy":
			if value == "" {
				return q, emptyFilterError(name)
			}
			q.Policy = value
		case "prefix":
			q.Prefix = value
		case "after":
			q.After = value
		case "most":
			if q.Most, err = strconv.Atoi(value); err != nil || q.Most < 1 {
				return q, fmt.Errorf("%w: most is %.40q, want 1 to %d", policy.ErrInvalid, value, policy.MaxListed)
			}
		default:
			return q, fmt.Errorf("%w: unknown parameter %.40q: want policy, prefix, after and most",
				policy.ErrInvalid, name)
		}
	}
	return q, nil
}
