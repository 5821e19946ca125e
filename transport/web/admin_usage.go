package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// forgetMemberBody is the body of /v1/members/forget.
type forgetMemberBody struct{ member *string }

var forgetMemberFields = fields[forgetMemberBody]{
	"member": func(p parser, at string, f *forgetMemberBody) (err error) { f.member, err = p.text(at); return },
}

// forgetMember serves POST /v1/members/forget.
func (s *server) forgetMember(drop func(ctx context.Context, member string) (known bool, err error)) http.HandlerFunc {
	serve := func(w http.ResponseWriter, r *http.Request, f *forgetMemberBody) {
		if value(f.member) == "" {
			s.fail(w, r, fmt.Errorf(`%w: member is missing: want {"member": ID}`, policy.ErrInvalid))
			return
		}
		switch known, err := drop(r.Context(), *f.member); {
		case err == nil:
			s.writeOK(w, r, struct {
				Forgotten string `json:"forgotten"`
			}{*f.member})
		case known:
			writeError(w, http.StatusConflict, "conflict", err.Error())
		default:
			writeError(w, http.StatusNotFound, "not_found", err.Error())
		}
	}
	return jsonHandler(s, maxForgetBytes, forgetMemberFields, serve)
}

// KeyToForget selects the keys whose data is erased: either one key, by Policy and Parts, or all
// keys in which Attribute has Value.
type KeyToForget struct {
	Policy           string
	Parts            []string
	Attribute, Value string
	DryRun           bool // only report what would be erased
	KeepCounts       bool // keep the counters until their limits have refilled
}

// forgetKeyBody is the body of /v1/keys/forget.
type forgetKeyBody struct {
	policy, attribute, value *string
	parts                    []json.RawMessage
	dryRun, keepCounts       *bool
}

var forgetKeyFields = fields[forgetKeyBody]{
	"policy": func(p parser, at string, k *forgetKeyBody) (err error) { k.policy, err = p.text(at); return },
	"parts": func(p parser, at string, k *forgetKeyBody) (err error) {
		k.parts, err = p.array(at, policy.MaxKeyParts)
		return
	},
	"attribute":   func(p parser, at string, k *forgetKeyBody) (err error) { k.attribute, err = p.text(at); return },
	"value":       func(p parser, at string, k *forgetKeyBody) (err error) { k.value, err = p.text(at); return },
	"dry_run":     func(p parser, at string, k *forgetKeyBody) (err error) { k.dryRun, err = p.boolean(at); return },
	"keep_counts": func(p parser, at string, k *forgetKeyBody) (err error) { k.keepCounts, err = p.boolean(at); return },
}

// forgetKey serves POST /v1/keys/forget.
func (s *server) forgetKey(forget func(ctx context.Context, k KeyToForget) (any, error)) http.HandlerFunc {
	serve := func(w http.ResponseWriter, r *http.Request, in *forgetKeyBody) {
		parts, err := stringList("parts", in.parts)
		if err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		out, err := forget(r.Context(), KeyToForget{
			Policy: value(in.policy), Parts: parts,
			Attribute: value(in.attribute), Value: value(in.value),
			DryRun: value(in.dryRun), KeepCounts: value(in.keepCounts),
		})
		s.reply(w, r, out, err)
	}
	return jsonHandler(s, maxLimitsBytes, forgetKeyFields, serve)
}
