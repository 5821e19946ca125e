package web

import (
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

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
