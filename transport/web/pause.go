package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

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
