package policy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
)

// KeyLimits is the stored override of one key.
type KeyLimits struct {
	// Policy names the policy, or a limit in code. Set either Key or Parts, as in Request, or neither if the policy has
	// no key.
	Policy string
	Key    string
	Parts  []string
	// Text is the override in the format of Policy.Stored, at most MaxStoredBytes. "" means no
	// override.
	//
	// With the further field "expires_at" (see ParseExpiry) the override is temporary, and gives way
	// to what the key had before. {"expires_at": "now"} ends all temporary overrides of the key. In
	// results, "then" has the override that follows, if any. A text with "then" replaces everything.
	Text string
	// Force accepts a name that is no policy, and that no node has seen as a limit in code. For such a limit,
	// it also accepts a key that looks like a pattern.
	Force bool
}

// KeyResult is the result of setting a KeyLimits.
type KeyResult struct {
	// Number is the override's version; the highest wins. It is the Unix time of the change in
	// microseconds, or greater.
	Number uint64
	// Owner is the node that stores the override.
	Owner string
	// Kept reports that the owner has persisted the override, and Copied that a replica has it in
	// memory.
	Kept, Copied bool
	// Dropped is a space-separated list of the policy's limits that no longer apply to the key,
	// because the override's list omits them.
	Dropped string
	// Unchanged reports that the key had this state already, so that there was nothing to set or remove. It is
	// false if the previous state could not be read.
	Unchanged bool
	// Warning explains why the stored change may not have the intended effect, or is "".
	Warning string
	// Err wraps ErrInvalid, ErrUnknownPolicy or ErrUnavailable if the change failed.
	Err error
}

// KeyChange previews the effect of setting a KeyLimits.
type KeyChange struct {
	// Was is the current override and Text the new one, in the format of Policy.Stored. "" means no
	// override.
	Was, Text string
	// Dropped is as in KeyResult.
	Dropped string
	// Err is as in KeyResult.
	Err error
}

// MaxStoredBytes is the maximum size of a stored override.
const MaxStoredBytes = 2 << 10

var storedGrammar = grammar{fields: []string{"tier", "limits", "unlimited", keepOthers}}

const wantStored = `one of {"tier": NAME}, {"limits": [{"rate": 10/min}]} and {"unlimited": true}`

// keepOthers is the field that makes an override change only the limits that it names. It defaults
// to false for a list, and to true for a map.
const keepOthers = "keep_others"

// Stored parses a stored override, which takes precedence over the key's override in the policy
// file, its tier and the policy's own limits. The text is JSON or YAML with "tier" (a tier of the
// policy), "limits" (as in a tier) or "unlimited: true". Each limit must have the name of an
// enforced limit of the policy or its variants, and inherits the settings that it omits from that
// limit. The name may be omitted if the policy has only one limit.
//
// A list replaces all of the key's limits, so limits that it omits do not apply. With "keep_others:
// true" the omitted limits come from the request's variant instead, and with "tier" from that tier.
// Policy.Settle merges such a list with the previous override. A map, such as {"input_tokens":
// "1M/min"}, keeps the other limits unless "keep_others: false" is set.
//
// Map entries, and list items with "partial: true", change only the fields that they have. A
// partial list item is ignored while it does not fit the policy. "tier" replaces the key's override
// in the policy file; with "keep_others: true" it does so only for the limits that the tier names.
//
// The text may also be that of Amounts.
//
// The result is the Enforced part of the key's variant, or nil if the key is unlimited. The error
// is a *ParseError with all problems. p must belong to a Set.
func (p *Policy) Stored(text string) (*Policy, error) { return p.StoredFor(text, p.enforcedRates) }

// StoredInFlight is like StoredFor for concurrency limits: base and the result are InFlight parts.
// The result is nil if the key has no concurrency limits. An override never changes or removes a
// learned limit.
func (p *Policy) StoredInFlight(text string, base *Policy) (*Policy, error) {
	return p.storedPart(text, base, inFlightPart, toApply)
}

// StoredFor is like Stored for a request whose variant has the Enforced part base, which supplies
// the limits that "keep_others: true" keeps. The result is nil if the request is unlimited.
func (p *Policy) StoredFor(text string, base *Policy) (*Policy, error) {
	return p.storedPart(text, base, enforcedPart, toApply)
}

// definition returns the parts of the set's Definition that are needed to read limits.
func (p *Policy) definition() Definition {
	d := Definition{Attributes: p.attrs, Units: p.knownUnits}
	if p.pricer != nil {
		d.Prices = p.pricer.prices
	}
	return d
}

// A purpose is the reason for parsing an override. It determines how strictly the text is checked.
type purpose uint8

const (
	toApply purpose = iota // partial limits that do not fit are ignored
	toSet                  // partial limits that do not fit are errors
)

// storedPart parses an override and returns the InFlight or Enforced part of the result. base is the
// same part of the variant that the request would get without the override.
func (p *Policy) storedPart(text string, base *Policy, kind partKind, mode purpose) (*Policy, error) {
	r := &reader{
		file: "limits", Definition: p.definition(), maxWait: p.MaxWait, partial: true, purpose: mode,
	}
	if len(text) > MaxStoredBytes {
		r.errorAt(1, 1, "%d bytes, want at most %d", len(text), MaxStoredBytes)
		return nil, &r.err
	}
	if strict, _ := p.strictness(); strict {
		r.errorAt(1, 1, "policy %s is strict, so its overrides cannot be set at runtime: "+
			"add tiers or overrides to the policy file", quoted(p.Name))
		return nil, &r.err
	}
	if kind == inFlightPart && isRateOrQuota(text) {
		return base, nil
	}
	text, err := withLimitNames(text, base, mode)
	if err != nil {
		r.errorAt(1, 1, "%v", err)
		return nil, &r.err
	}
	v := p.withPlan(Plan{})
	v.label, v.kind = "stored limits", kind
	if n := r.document([]byte(unescapeSlashes(text)), wantStored); n != nil {
		v = r.stored(n, p, v, base)
	}
	if len(r.err.Problems) > 0 {
		r.err.sort()
		return nil, &r.err
	}
	if kind == inFlightPart && p.Protect != nil {
		return cmp.Or(base, p.enforcedSlots), nil
	}
	return v, nil
}

// unescapeSlashes replaces the JSON escape \/, which the YAML parser does not support.
func unescapeSlashes(text string) string {
	if !strings.Contains(text, `\/`) || !json.Valid([]byte(text)) {
		return text
	}
	return strings.NewReplacer(`\\`, `\\`, `\/`, `/`).Replace(text)
}

// CompactStored removes insignificant whitespace from an override, so that overrides that differ
// only in formatting compare equal.
func CompactStored(text string) string {
	var b bytes.Buffer
	if json.Compact(&b, []byte(text)) == nil {
		return b.String()
	}
	return strings.TrimSpace(text)
}

// A KeyQuery selects stored overrides to list.
type KeyQuery struct {
	// Policy restricts the result to one policy. "" means all policies.
	Policy string
	// Prefix restricts the result to keys whose first part starts with it. Secrets are not stored,
	// so they match only the empty prefix.
	Prefix string
	// After is the previous page's Next, or "" for the first page.
	After string
	// Most is the maximum number of keys to return, 1 to MaxListed. 0 means MaxListed.
	Most int
	// Hash restricts a list of API keys to the one with this hash, unless it is nil.
	Hash *KeyHash
	// Tenant and User restrict a list of API keys to those with exactly this owner, unless they are empty.
	Tenant, User string
}

// Selects reports whether k has the owner that q asks for.
func (q *KeyQuery) Selects(k *APIKey) bool {
	return strings.HasPrefix(k.Tenant, q.Prefix) && (q.Tenant == "" || k.Tenant == q.Tenant) &&
		(q.User == "" || k.User == q.User)
}

// MaxListed is the maximum number of keys in a page.
const MaxListed = 1000

// A KeyPage is one page of stored overrides. The order is stable but arbitrary. Each key appears at
// most once; a key that is set or removed during the listing may be missed.
type KeyPage struct {
	Keys []ListedKey
	// Next is the cursor to pass as After for the next page, or "" on the last page. A short page
	// need not be the last, because each page is limited to a few seconds of work.
	Next string
	// Unnamed counts the keys that were scanned but cannot be listed, whether or not they match the
	// query. They were set by an older version, or their names exceed 2,000 bytes.
	Unnamed int
}

// A ListedKey is a key with a stored override.
type ListedKey struct {
	Policy string
	Parts  []string
	// Secret marks the parts that are secrets. Their values are not stored, and are "" in Parts. It
	// is nil if there are none.
	Secret []bool
	// Text is the override, in the format of Policy.Stored.
	Text string
	// Number is the override's version, as in KeyResult.
	Number uint64
}

// Listed returns the request's key as a ListedKey, without Text and Number. AppendKey must have
// accepted the request. p may be nil, as in AppendInlineKey.
func (p *Policy) Listed(req *Request) ListedKey {
	if p == nil {
		return listedInline(req)
	}
	k := ListedKey{Policy: p.Name}
	for i := range p.parts {
		value, alt := p.keyValue(req, i)
		if p.parts[i].attrs[alt].Hash || p.parts[i].credentials[alt] || req.IsCredential(value) {
			if k.Secret == nil {
				k.Secret = make([]bool, len(p.parts))
			}
			k.Secret[i], value = true, ""
		}
		k.Parts = append(k.Parts, p.parts[i].folds[alt].of(value))
	}
	return k
}
