package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// overridePath is followed by a policy, and by one segment for each part of a key.
const overridePath = "/v1/limits/"

func (a *Admin) overrideRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/limits", a.overrides, access.Read),
		web.Post("/v1/limits", maxBatch, a.setOverrides),
		web.NotAllowed("/v1/limits", "GET, HEAD, POST", "GET, HEAD, POST"),
		web.Get(overridePath, a.override, access.Read),
		{Method: http.MethodPut, Path: overridePath, Serve: a.setOverride},
		web.Delete(overridePath, a.removeOverride),
		web.NotAllowed(overridePath, "GET, HEAD, PUT, DELETE", "GET, PUT or DELETE"),
	}
}

func keyInPath(r *http.Request) (k policy.KeyLimits, err error) {
	segments := strings.Split(strings.TrimPrefix(r.URL.EscapedPath(), overridePath), "/")
	for i, text := range segments {
		if segments[i], err = url.PathUnescape(text); err != nil || text == "" {
			// The message does not quote the key, which may be a secret.
			return k, invalid("path segment %d is empty or has an invalid %% escape: "+
				"want %sPOLICY/KEY, with one segment per key part", i+1, overridePath)
		}
	}
	return policy.KeyLimits{Policy: segments[0], Parts: segments[1:]}, nil
}

type overrideResponse struct {
	Limits json.RawMessage `json:"limits"`
	Number uint64          `json:"number"`
	Owner  string          `json:"owner"`
}

func (a *Admin) override(r *http.Request) (overrideResponse, error) {
	k, err := keyInPath(r)
	if err != nil {
		return overrideResponse{}, err
	}
	found, at, err := a.Node.Limits(r.Context(), k)
	if err == nil && found.Text == "" {
		err = fmt.Errorf("%w: %w: the limits of %s apply", web.ErrNotFound, door.ErrNoOverride, k.Policy)
	}
	return overrideResponse{rawJSON(found.Text), at.Number, at.Owner}, err
}

// setOverride leaves the body to the policy language, which parses overrides.
func (a *Admin) setOverride(w http.ResponseWriter, r *http.Request) error {
	k, err := keyInPath(r)
	if err == nil {
		k.Text, err = web.ReadJSON(w, r, maxOverride, `{"tier": NAME}, {"limits": [...]} or {"unlimited": true}`)
	}
	if err != nil {
		return err
	}
	k.Force = r.URL.Query().Get("force") == "true"
	res := a.Node.SetLimits(r.Context(), []policy.KeyLimits{k})[0]
	if res.Err != nil {
		return res.Err
	}
	return web.WriteJSON(w, newWriteResult(&res))
}

func (a *Admin) removeOverride(r *http.Request) (writeResult, error) {
	k, err := keyInPath(r)
	if err != nil {
		return writeResult{}, err
	}
	res := a.Node.SetLimits(r.Context(), []policy.KeyLimits{k})[0]
	return newWriteResult(&res), res.Err
}

// A plannedOverride is the result of a dry run. Was and Limits are the old and the new override, or null.
type plannedOverride struct {
	Was    json.RawMessage `json:"was"`
	Limits json.RawMessage `json:"limits"`
}

func (a *Admin) setOverrides(r *http.Request, in *KeysRequest) (batchResponse, error) {
	if in.Keys == nil {
		return batchResponse{}, invalid(`want {"keys": [{"policy", "key", "limits"}]}`)
	}
	return applyBatch(a, r, "setting overrides", in.Keys, (*overrideItem).change, func(keys []policy.KeyLimits) []itemResult {
		if !in.DryRun {
			return convertAll(a.Node.SetLimits(r.Context(), keys), newItemResult)
		}
		texts := overrideCache{}
		return convertAll(a.Node.PlanLimits(r.Context(), keys), func(c *policy.KeyChange) itemResult {
			plan := &plannedOverride{texts.get(c.Was), texts.get(c.Text)}
			return itemResult{plannedOverride: plan, writeResult: writeResult{Dropped: strings.Fields(c.Dropped)}, err: c.Err}
		})
	}), nil
}

type overrideItem struct {
	Policy    *string         `json:"policy"`
	Key       *string         `json:"key"`
	Parts     []*string       `json:"parts"`
	Limits    json.RawMessage `json:"limits"`
	ExpiresAt *string         `json:"expires_at"`
	Force     bool            `json:"force"`
}

func (in *overrideItem) change() (k policy.KeyLimits, err error) {
	if in.Policy == nil || (in.Key != nil && len(in.Parts) > 0) || in.Limits == nil {
		return k, invalid(`want "policy", "key" or "parts", and "limits" (null removes the override)`)
	}
	if slices.Contains(in.Parts, nil) {
		return k, invalid("a part of the key is null")
	}
	k.Policy = *in.Policy
	k.Force = in.Force
	if in.Key != nil {
		k.Key = *in.Key
	} else {
		k.Parts = convertAll(in.Parts, func(part **string) string { return **part })
	}
	if in.ExpiresAt != nil {
		k.Text, err = withExpiry(in.Limits, *in.ExpiresAt)
	} else if string(in.Limits) != "null" {
		k.Text = string(in.Limits)
	}
	return k, err
}

// withExpiry moves the expiry of a batch item into its override.
func withExpiry(override json.RawMessage, expiresAt string) (string, error) {
	var fields map[string]any
	d := json.NewDecoder(bytes.NewReader(override))
	d.UseNumber()
	if d.Decode(&fields) != nil || fields == nil || fields["expires_at"] != nil {
		return "", invalid(`expires_at needs "limits" to be an override without an expiry of its own`)
	}
	fields["expires_at"] = expiresAt
	text, err := json.Marshal(fields)
	return string(text), err
}

// overridePage is the response to GET /v1/limits.
type overridePage struct {
	Keys    []ListedOverride `json:"keys"`
	Next    string           `json:"next,omitempty"`
	Unnamed int              `json:"unnamed,omitempty"`
}

// A ListedOverride is a key with its override.
type ListedOverride struct {
	Policy string    `json:"policy"`
	Parts  []*string `json:"parts"` // null for a secret
	// Base64 repeats the parts if any of them is not valid UTF-8.
	Base64 [][]byte        `json:"parts_base64,omitempty"`
	Limits json.RawMessage `json:"limits"`
	Number uint64          `json:"number"`
}

func (a *Admin) overrides(r *http.Request) (overridePage, error) {
	q, err := pageQuery(r, "policy", "prefix")
	if err != nil {
		return overridePage{}, err
	}
	page, err := a.Node.ListLimits(r.Context(), q)
	return overridePage{convertAll(page.Keys, overrideCache{}.listed), page.Next, page.Unnamed}, err
}

// An overrideCache maps the text of an override to its canonical JSON, in which equivalent
// overrides are identical. Most keys of a response share a few texts.
type overrideCache map[string]json.RawMessage

func (c overrideCache) get(text string) json.RawMessage {
	if text == "" {
		return json.RawMessage("null")
	}
	if _, known := c[text]; !known {
		c[text] = rawJSON(policy.CanonicalStored(text))
	}
	return c[text]
}

func (c overrideCache) listed(k *policy.ListedKey) ListedOverride {
	out := ListedOverride{Policy: k.Policy, Parts: make([]*string, len(k.Parts)), Limits: c.get(k.Text), Number: k.Number}
	for i := range k.Parts {
		if k.Secret == nil || !k.Secret[i] {
			out.Parts[i] = &k.Parts[i]
		}
	}
	if slices.ContainsFunc(k.Parts, func(part string) bool { return !utf8.ValidString(part) }) {
		out.Base64 = convertAll(k.Parts, func(part *string) []byte { return []byte(*part) })
	}
	return out
}

// rawJSON returns text unchanged if it is valid JSON, and otherwise as a JSON string.
func rawJSON(text string) json.RawMessage {
	if json.Valid([]byte(text)) {
		return json.RawMessage(text)
	}
	quoted, _ := json.Marshal(text) // a string can always be encoded
	return quoted
}
