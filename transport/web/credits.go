package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// topUpBody is the body of /v1/credits. It names the key as a check does.
type topUpBody struct {
	check  checkBody
	amount string
	id     *string
}

var topUpFields = func() fields[topUpBody] {
	all := fields[topUpBody]{
		"amount": func(p parser, at string, b *topUpBody) (err error) { b.amount, err = p.decimal(at); return },
		"id":     func(p parser, at string, b *topUpBody) (err error) { b.id, err = p.text(at); return },
	}
	for _, name := range []string{"policy", "key", "key_base64", "parts", "attributes"} {
		all[name] = func(p parser, at string, b *topUpBody) error { return checkFields[name](p, at, &b.check) }
	}
	return all
}()

// decimal reads a number or a string as it is written, so that nothing is rounded.
func (p parser) decimal(path string) (string, error) {
	tok, err := p.tokens.Token()
	switch tok := tok.(type) {
	case json.Number:
		return tok.String(), err
	case string:
		return tok, err
	}
	return "", nullOrTypeError(path, `an amount, such as "20"`, tok, err)
}

// addCredits serves POST /v1/credits.
func (s *server) addCredits(add func(context.Context, policy.TopUp) (policy.TopUpResult, error)) http.HandlerFunc {
	return jsonHandler(s, maxCheckBytes, topUpFields, func(w http.ResponseWriter, r *http.Request, in *topUpBody) {
		req, err := in.check.request()
		if err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		out, err := add(r.Context(), policy.TopUp{
			Policy: req.Policy, Parts: req.Parts, Attributes: req.Attributes, Amount: in.amount, ID: value(in.id),
		})
		if errors.Is(err, policy.ErrTopUpConflict) {
			writeError(w, http.StatusConflict, "conflict", err.Error())
			return
		}
		s.reply(w, r, out, err)
	})
}
