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

// The paths that a Server serves, the access token that it requires, and the customer whose events
// it rejects.
const (
	OpenMeter = "/api/v1/events"
	Lago      = "/api/v1/events/batch"
	Stripe    = "/v1/billing/meter_events"
	Token     = "key-of-the-receiver"
	Refused   = "refused"
)

// A Fault is a failure that a Server injects into a request.
type Fault int

// The faults.
const (
	None     Fault = iota
	Busy           // 429, and nothing is stored
	Half           // 500; OpenMeter has stored the first half
	Mute           // everything is stored, and the connection is closed
	Redirect       // redirects to a page that returns 200
	Stall          // everything is stored, and no response is ever sent
)

// Server is an http.Handler that stores usage events, deduplicated by ID. The zero value is ready
// for use.
type Server struct {
	// Fault returns the fault to inject into a request. Requests are numbered from 1. Fault may be
	// nil.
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
	switch s.handle(answer, r) {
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

// handle processes a request as far as its fault allows, and returns that fault.
func (s *Server) handle(w http.ResponseWriter, r *http.Request) (f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests++
	if s.Fault != nil {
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

// isDuplicate reports whether an event with e's ID is stored. If its content differs, the ID is
// added to s.changed.
func (s *Server) isDuplicate(e event) bool {
	old, known := s.stored[e.id]
	if known && old != e {
		s.changed = append(s.changed, e.id)
	}
	return known
}

func (s *Server) store(events ...event) {
	if s.stored == nil {
		s.stored = make(map[string]event)
	}
	for _, e := range events {
		if !s.isDuplicate(e) {
			s.stored[e.id] = e
		}
	}
}

func (s *Server) openMeter(w http.ResponseWriter, r *http.Request, half bool) {
	var texts []json.RawMessage
	var events []event
	invalid := json.NewDecoder(r.Body).Decode(&texts) != nil
	for _, text := range texts {
		var e struct {
			SpecVersion, ID, Source, Type, Subject, Time, DataContentType string
			Data                                                          map[string]any
		}
		strict := json.NewDecoder(strings.NewReader(string(text)))
		strict.DisallowUnknownFields()
		invalid = invalid || strict.Decode(&e) != nil || e.SpecVersion != "1.0" || e.Subject == Refused ||
			slices.Contains([]string{e.ID, e.Source, e.Type, e.Subject}, "")
		events = append(events, event{e.Source + " " + e.ID, e.Subject, e.Type, fmt.Sprint(e.Data["value"]), string(text)})
	}
	if invalid {
		http.Error(w, `{"title": "Bad Request"}`, http.StatusBadRequest)
		return
	}
	if half {
		events = events[:len(events)/2]
	}
	s.store(events...)
	w.WriteHeader(http.StatusNoContent)
}

var integer = regexp.MustCompile(`^-?\d{1,15}$`)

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
		if !integer.MatchString(e.Timestamp) || e.Subscription == Refused {
			details[fmt.Sprint(i)] = map[string][]string{"timestamp": {"invalid_format"}}
		} else if s.isDuplicate(events[i]) {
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
	field := r.PostFormValue
	e := event{
		id: field("identifier"), subject: field("payload[stripe_customer_id]"), kind: field("event_name"),
		value: field("payload[value]"), text: field("timestamp"),
	}
	switch {
	case s.isDuplicate(e):
		http.Error(w, `{"error": {"message": "An event already exists with identifier `+e.id+`."}}`, http.StatusBadRequest)
	case len(e.id) > 100 || !integer.MatchString(e.value) || !integer.MatchString(e.text) || e.subject == Refused:
		http.Error(w, `{"error": {"type": "invalid_request_error"}}`, http.StatusBadRequest)
	default:
		s.store(e)
	}
}

// Totals returns the sums by "SUBJECT TYPE", as integers or fractions, and the IDs that were sent
// again with different content.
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
