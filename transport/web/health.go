package web

import "net/http"

// health returns a handler that says ok, with what is waited for all the same, or 503 and the reason. A nil ready is always ok.
func (s *server) health(ready func() error, waits func() string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if ready != nil {
			if err := ready(); err != nil {
				refuse(w, http.StatusServiceUnavailable, "unavailable", err.Error())
				return
			}
		}
		ok := struct {
			Status string `json:"status"`
			Waits  string `json:"waits,omitempty"`
		}{Status: "ok"}
		if waits != nil {
			ok.Waits = waits()
		}
		s.answer(w, r, ok)
	}
}

// view returns a handler that shows what a function returns.
func (s *server) view(value func() any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { s.answer(w, r, value()) }
}
