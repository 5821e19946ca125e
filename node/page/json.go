package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A jsonHandler adapts a function that returns JSON to http.Handler. Errors have the same format as
// in the HTTP API.
type jsonHandler func(*http.Request) ([]byte, error)

const maxBody = 64 << 10

func (handle jsonHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	body, err := handle(r)
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		status, code := http.StatusServiceUnavailable, "unavailable"
		switch {
		case errors.Is(err, policy.ErrInvalid):
			status, code = http.StatusBadRequest, "invalid_argument"
		case errors.Is(err, policy.ErrUnknownPolicy):
			status, code = http.StatusNotFound, "not_found"
		}
		w.WriteHeader(status)
		// Encoding strings cannot fail.
		body, _ = json.Marshal(map[string]any{"error": map[string]string{"code": code, "message": err.Error()}})
	}
	w.Write(body) // fails only if the client has disconnected
}

// readJSON decodes the request's body. It requires the JSON content type, which a cross-site form
// cannot send.
func readJSON(r *http.Request, dst any) error {
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		return fmt.Errorf("%w: want Content-Type: application/json", policy.ErrInvalid)
	}
	if err := json.NewDecoder(r.Body).Decode(dst); err != nil {
		return fmt.Errorf("%w: want JSON of at most %d bytes: %w", policy.ErrInvalid, maxBody, err)
	}
	return nil
}
