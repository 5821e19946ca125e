package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// route answers a request with JSON. Errors have the form of the JSON API.
type route func(*http.Request) ([]byte, error)

const maxBody = 64 << 10

func (answer route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	body, err := answer(r)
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
		body, _ = json.Marshal(map[string]any{"error": map[string]string{"code": code, "message": err.Error()}}) // strings can always be encoded
	}
	w.Write(body) // it fails if the browser has hung up
}

// readJSON insists on the content type, which a form of another site can't send.
func readJSON(r *http.Request, into any) error {
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		return fmt.Errorf("%w: want Content-Type: application/json", policy.ErrInvalid)
	}
	if err := json.NewDecoder(r.Body).Decode(into); err != nil {
		return fmt.Errorf("%w: want JSON of at most %d bytes: %w", policy.ErrInvalid, maxBody, err)
	}
	return nil
}
