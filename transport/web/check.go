package web

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/attributekey"
)

// server holds what the route handlers share.
type server struct {
	limiter Limiter
	log     *slog.Logger
	keys    attributekey.Finder
}

// check serves POST /v1/check.
func (s *server) check(w http.ResponseWriter, r *http.Request) { s.checkOne(w, r, 0) }

// wait serves POST /v1/wait.
func (s *server) wait(w http.ResponseWriter, r *http.Request) { s.checkOne(w, r, policy.AnyWait) }

// checkOne serves a single check. defaultWait applies if the body has no max_wait.
func (s *server) checkOne(w http.ResponseWriter, r *http.Request, defaultWait time.Duration) {
	body, err := readBody(w, r, maxCheckBytes)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	req, h, err := decodeCheckWith(body, singleCheckFields, defaultWait)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	beginWait(w, req.MaxWait)
	var d policy.Decision
	var response *httpJSON
	if h == nil {
		d, err = s.limiter.Check(r.Context(), req)
	} else {
		d, response, err = s.decideHTTP(r.Context(), h, req, s.limiter.Check)
	}
	endWait(w, req.MaxWait)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	out := newDecision(d)
	out.HTTP = response
	s.writeOK(w, r, out)
}

// batchResult is the JSON form of one result of a batch: a decision, or an error for that item
// alone.
type batchResult struct {
	Decision *decisionJSON `json:"decision,omitempty"`
	Error    *errorJSON    `json:"error,omitempty"`
}

// checkBatch serves POST /v1/check_batch. Malformed items get an error each, and the rest are
// decided as one batch.
func (s *server) checkBatch(w http.ResponseWriter, r *http.Request) {
	body, err := readBody(w, r, maxBatchBytes)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	checks, err := decodeBatch(body)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	out := make([]batchResult, len(checks))
	reqs := make([]policy.Request, 0, len(checks))
	indexes := make([]int, 0, len(checks)) // position in out of each element of reqs
	for i, raw := range checks {
		req, err := decodeCheck(raw)
		if err != nil {
			f := newErrorJSON(err)
			out[i].Error = &f
			continue
		}
		reqs = append(reqs, req)
		indexes = append(indexes, i)
	}
	results := s.decideBatch(w, r, reqs)
	if len(results) != len(reqs) {
		s.fail(w, r, fmt.Errorf("the limiter answered %d of %d checks", len(results), len(reqs)))
		return
	}
	var internalErrs []error
	for i, res := range results {
		if res.Err != nil {
			f := newErrorJSON(res.Err)
			if f.Code == "internal" {
				internalErrs = append(internalErrs, res.Err)
			}
			out[indexes[i]].Error = &f
			continue
		}
		d := newDecision(res.Decision)
		out[indexes[i]].Decision = &d
	}
	if len(internalErrs) > 0 { // log once per batch
		s.log.ErrorContext(r.Context(), "checks failed"+internalErrorAdvice,
			"items", len(internalErrs), "first", internalErrs[0])
	}
	s.writeOK(w, r, struct {
		Results []batchResult `json:"results"`
	}{out})
}

// decideBatch calls the limiter, with the write deadline extended by the longest max_wait.
func (s *server) decideBatch(w http.ResponseWriter, r *http.Request, reqs []policy.Request) []policy.Result {
	if len(reqs) == 0 {
		return nil
	}
	var maxWait time.Duration
	for i := range reqs {
		maxWait = max(maxWait, reqs[i].MaxWait)
	}
	beginWait(w, maxWait)
	defer endWait(w, maxWait)
	return s.limiter.CheckBatch(r.Context(), reqs)
}

// readBody reads the request body, which must not exceed limit bytes.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, fmt.Errorf("%w: want at most %d bytes", errTooLarge, limit)
	case err != nil:
		return nil, fmt.Errorf("%w: cannot read the whole body: %w", policy.ErrInvalid, err)
	}
	return body, nil
}
