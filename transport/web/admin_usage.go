package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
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

// resetBody is the body of /v1/reset. It names the key as a check does.
type resetBody struct {
	check  checkBody
	name   *string
	inline *bool
}

var resetFields = func() fields[resetBody] {
	all := fields[resetBody]{
		"name":   func(p parser, at string, b *resetBody) (err error) { b.name, err = p.text(at); return },
		"inline": func(p parser, at string, b *resetBody) (err error) { b.inline, err = p.boolean(at); return },
	}
	for _, name := range []string{"policy", "key", "key_base64", "parts", "attributes"} {
		all[name] = func(p parser, at string, b *resetBody) error { return checkFields[name](p, at, &b.check) }
	}
	return all
}()

// reset serves POST /v1/reset.
func (s *server) reset(resetter door.Resetter) http.HandlerFunc {
	return jsonHandler(s, maxCheckBytes, resetFields, func(w http.ResponseWriter, r *http.Request, in *resetBody) {
		req, err := in.check.request()
		if err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		out, err := resetter.Reset(r.Context(), policy.ResetRequest{
			Policy: req.Policy, Parts: req.Parts, Attributes: req.Attributes,
			Name: value(in.name), Inline: value(in.inline),
		})
		s.reply(w, r, out, err)
	})
}

// pauseBody is the body of /v1/pause. It names the key as a check does.
type pauseBody struct {
	check    checkBody
	duration *string
}

var pauseFields = func() fields[pauseBody] {
	all := fields[pauseBody]{
		"duration": func(p parser, at string, b *pauseBody) (err error) { b.duration, err = p.text(at); return },
	}
	for _, name := range []string{"policy", "key", "key_base64", "parts", "attributes", "limit"} {
		all[name] = func(p parser, at string, b *pauseBody) error { return checkFields[name](p, at, &b.check) }
	}
	return all
}()

// pause serves POST /v1/pause.
func (s *server) pause(pauser door.Pauser) http.HandlerFunc {
	return jsonHandler(s, maxCheckBytes, pauseFields, func(w http.ResponseWriter, r *http.Request, in *pauseBody) {
		req, keyErr := in.check.request()
		d, durationErr := parseDuration("duration", in.duration)
		if err := cmp.Or(keyErr, durationErr); err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		left, err := pauser.Pause(r.Context(), req, d)
		s.reply(w, r, map[string]string{"paused_for": strconv.FormatFloat(float64(left)/1e9, 'f', -1, 64) + "s"}, err)
	})
}
