package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
)

// Error is the JSON form of an error.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Reason  string `json:"reason,omitempty"`
}

// ErrNotFound is wrapped by errors that the handler should report with status 404.
var ErrNotFound = errors.New("not found")

// ErrConflict is wrapped by errors for operations that the current state does not permit. The handler
// reports them with status 409.
var ErrConflict = errors.New("conflict")

// errTooLarge is wrapped by the error for a body that exceeds its size limit.
var errTooLarge = errors.New("body too large")

// classify returns the HTTP status and the error code for err.
func classify(err error) (status int, code string) {
	switch {
	case errors.Is(err, errTooLarge):
		return http.StatusRequestEntityTooLarge, "too_large"
	case errors.Is(err, errMethod):
		return http.StatusMethodNotAllowed, "method_not_allowed"
	case errors.Is(err, errMediaType):
		return http.StatusUnsupportedMediaType, "unsupported_media_type"
	case errors.Is(err, policy.ErrInvalid), errors.Is(err, policy.ErrInvalidPolicy), errors.Is(err, access.ErrToken):
		return http.StatusBadRequest, "invalid_argument"
	case errors.Is(err, policy.ErrUnknownPolicy), errors.Is(err, policy.ErrUnknownAPIKey), errors.Is(err, ErrNotFound):
		return http.StatusNotFound, "not_found"
	case errors.Is(err, ErrConflict):
		return http.StatusConflict, "conflict"
	case errors.Is(err, door.ErrUnauthenticated):
		return http.StatusUnauthorized, "unauthenticated"
	case errors.Is(err, door.ErrForbidden):
		return http.StatusForbidden, "permission_denied"
	case errors.Is(err, policy.ErrUnavailable):
		return http.StatusServiceUnavailable, "unavailable"
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusServiceUnavailable, "deadline_exceeded"
	case errors.Is(err, context.Canceled):
		// Either the caller has disconnected and reads nothing, or the server is shutting down and
		// the caller must not mistake an empty 200 for a response.
		return http.StatusServiceUnavailable, "cancelled"
	}
	return http.StatusInternalServerError, "internal"
}

// NewError converts err for the caller. It hides the text of an internal error, which may
// contain private addresses and names.
func NewError(err error) Error {
	_, code := classify(err)
	if code == "internal" {
		return Error{Code: code, Message: "internal error: see the server log for details"}
	}
	return Error{code, err.Error(), reasonOf(err)}
}

// reasonOf refines the code of an error.
func reasonOf(err error) string {
	if errors.Is(err, headers.ErrStyle) {
		err = policy.ErrMismatch
	}
	return door.Reason(err)
}

// fail writes err as the response, and logs it if it is an internal error.
func (s *server) fail(w http.ResponseWriter, r *http.Request, err error) {
	status, code := classify(err)
	if code == "internal" {
		s.log.ErrorContext(r.Context(), "request failed"+internalErrorAdvice, "path", r.URL.Path, "err", err)
	}
	writeError(w, status, NewError(err))
}

// observe reports a call to Config.Observe. A check that is redirected to a queue has not failed.
func (s *server) observe(path string, err error) {
	switch {
	case s.Observe == nil:
	case err == nil || errors.Is(err, errQueued):
		s.Observe(path, nil)
	default:
		status, _ := classify(err)
		s.Observe(path, fmt.Errorf("status %d: %s", status, NewError(err).Message))
	}
}

// internalErrorAdvice ends the log message of an internal error.
const internalErrorAdvice = " with an internal error: run drossel doctor, and report a bug if it finds nothing"

// LogInternal logs the first internal error among those of a batch's items, which may be nil.
func LogInternal(ctx context.Context, log *slog.Logger, what string, errs []error) {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil || NewError(err).Code != "internal" })
	if len(errs) > 0 {
		log.ErrorContext(ctx, what+" failed"+internalErrorAdvice, "items", len(errs), "first", errs[0])
	}
}

// WriteJSON writes value with status 200. It writes nothing if value cannot be encoded.
func WriteJSON(w http.ResponseWriter, value any) error {
	body, err := encode(value)
	if err == nil {
		writeBody(w, http.StatusOK, body)
	}
	return err
}

func writeError(w http.ResponseWriter, status int, e Error) {
	body, _ := encode(map[string]Error{"error": e}) // strings can always be encoded
	writeBody(w, status, body)
}

// encode returns value as one line of JSON. HTML is not escaped, because the headers set by
// writeBody keep browsers from rendering the body.
func encode(value any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(value); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

func writeBody(w http.ResponseWriter, status int, body []byte) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store") // a decision is valid for one request only
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the caller has disconnected
}
