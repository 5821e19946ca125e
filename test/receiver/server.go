package receiver

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The paths of a Server, the token that it wants, and the customer whose events it refuses.
const (
	OpenMeter = "/api/v1/events"
	Lago      = "/api/v1/events/batch"
	Stripe    = "/v1/billing/meter_events"
	Token     = "key-of-the-receiver"
	Refused   = "refused"
)

// Fault is what goes wrong with a request.
type Fault int

// The faults.
const (
	None     Fault = iota
	Busy           // 429, and nothing is stored
	Half           // 500; OpenMeter has stored the first half
	Mute           // all is stored, and the connection breaks
	Redirect       // to a page that says 200
	Stall          // all is stored, and there is never an answer
)

// Server is an http.Handler that counts each ID once. The zero value is ready for use.
type Server struct {
	// Fault says what goes wrong with the request of a number, from 1. It may be nil.
	Fault func(request int) Fault

	mu       sync.Mutex
	requests int
	stored   map[string]event
	changed  []string
}

type event struct{ id, subject, kind, value, text string }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		return
	}
	answer := httptest.NewRecorder()
	switch s.take(answer, r) {
	case Busy:
		w.WriteHeader(http.StatusTooManyRequests)
	case Half:
		w.WriteHeader(http.StatusInternalServerError)
	case Redirect:
		http.Redirect(w, r, "/login", http.StatusFound)
	case Stall:
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
		fallthrough
	case Mute:
		panic(http.ErrAbortHandler)
	default:
		w.WriteHeader(answer.Code)
		w.Write(answer.Body.Bytes())
	}
}

func (s *Server) take(w http.ResponseWriter, r *http.Request) (f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests++; s.Fault != nil {
		f = s.Fault(s.requests)
	}
	switch kind := r.Header.Get("Content-Type"); {
	case f == Busy || f == Redirect:
	case r.Header.Get("Authorization") != "Bearer "+Token:
		http.Error(w, "invalid key: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
	case r.URL.Path == OpenMeter && kind == "application/cloudevents-batch+json":
		s.openMeter(w, r, f == Half)
	case r.URL.Path == Lago && kind == "application/json":
		s.lago(w, r)
	case r.URL.Path == Stripe && kind == "application/x-www-form-urlencoded":
		s.stripe(w, r)
	default:
		http.NotFound(w, r)
	}
	return f
}

// knows says whether an event has come before, and notes it if that said something else.
func (s *Server) knows(e event) bool {
	was, known := s.stored[e.id]
	if known && was != e {
		s.changed = append(s.changed, e.id)
	}
	return known
}

func (s *Server) store(events ...event) {
	if s.stored == nil {
		s.stored = make(map[string]event)
	}
	for _, e := range events {
		if !s.knows(e) {
			s.stored[e.id] = e
		}
	}
}

func (s *Server) openMeter(w http.ResponseWriter, r *http.Request, half bool) {
	var texts []json.RawMessage
	var events []event
	wrong := json.NewDecoder(r.Body).Decode(&texts) != nil
	for _, text := range texts {
		var e struct {
			SpecVersion, ID, Source, Type, Subject, Time, DataContentType string
			Data                                                          map[string]any
		}
		strict := json.NewDecoder(strings.NewReader(string(text)))
		strict.DisallowUnknownFields()
		wrong = wrong || strict.Decode(&e) != nil || slices.Contains([]string{e.ID, e.Source, e.Type, e.Subject}, "") || e.SpecVersion != "1.0" || e.Subject == Refused
		events = append(events, event{e.Source + " " + e.ID, e.Subject, e.Type, fmt.Sprint(e.Data["value"]), string(text)})
	}
	if wrong {
		http.Error(w, `{"title": "Bad Request"}`, http.StatusBadRequest)
		return
	}
	if half {
		events = events[:len(events)/2]
	}
	s.store(events...)
	w.WriteHeader(http.StatusNoContent)
}

var whole = regexp.MustCompile(`^-?\d{1,15}$`)

func (s *Server) lago(w http.ResponseWriter, r *http.Request) {
	var in struct {
		Events []struct {
			ID              string `json:"transaction_id"`
			Subscription    string `json:"external_subscription_id"`
			Code, Timestamp string
			Properties      struct{ Value string }
		}
	}
	details := make(map[string]any)
	if json.NewDecoder(r.Body).Decode(&in) != nil || len(in.Events) == 0 || len(in.Events) > 100 {
		details["events"] = []string{"no_events"}
	}
	var events []event
	for i, e := range in.Events {
		events = append(events, event{e.ID, e.Subscription, e.Code, e.Properties.Value, e.Timestamp})
		if !whole.MatchString(e.Timestamp) || e.Subscription == Refused {
			details[fmt.Sprint(i)] = map[string][]string{"timestamp": {"invalid_format"}}
		} else if s.knows(events[i]) {
			details[fmt.Sprint(i)] = map[string][]string{"transaction_id": {"value_already_exist"}}
		}
	}
	if len(details) == 0 {
		s.store(events...)
		return
	}
	w.WriteHeader(http.StatusUnprocessableEntity)
	json.NewEncoder(w).Encode(map[string]any{"status": 422, "code": "validation_errors", "error_details": details})
}

func (s *Server) stripe(w http.ResponseWriter, r *http.Request) {
	of := r.PostFormValue
	switch e := (event{of("identifier"), of("payload[stripe_customer_id]"), of("event_name"), of("payload[value]"), of("timestamp")}); {
	case s.knows(e):
		http.Error(w, `{"error": {"message": "An event already exists with identifier `+e.id+`."}}`, http.StatusBadRequest)
	case len(e.id) > 100 || !whole.MatchString(e.value) || !whole.MatchString(e.text) || e.subject == Refused:
		http.Error(w, `{"error": {"type": "invalid_request_error"}}`, http.StatusBadRequest)
	default:
		s.store(e)
	}
}

// Totals returns the sums by "SUBJECT TYPE", as whole numbers or fractions, and the IDs that came again with another content.
func (s *Server) Totals() (totals map[string]string, changed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	totals = make(map[string]string)
	for e := range maps.Values(s.stored) {
		if value, ok := new(big.Rat).SetString(e.value); ok {
			if sum, ok := new(big.Rat).SetString(totals[e.subject+" "+e.kind]); ok {
				value.Add(value, sum)
			}
			totals[e.subject+" "+e.kind] = value.RatString()
		}
	}
	return totals, slices.Clone(s.changed)
}
