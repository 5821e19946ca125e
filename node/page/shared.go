package page

import (
	"maps"
	"sync"
	"time"
)

// shared has answers that all viewers get for a while, so that the cluster is asked once for all of them. The zero value is ready for use.
type shared struct {
	mu      sync.Mutex
	answers map[string]sharedAnswer
}

type sharedAnswer struct {
	until time.Time
	get   func() ([]byte, error)
}

// get returns the answer to a question. It is gathered if there is none, and then lasts for some time.
func (s *shared) get(question string, lasts time.Duration, gather func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	now := time.Now()
	maps.DeleteFunc(s.answers, func(_ string, a sharedAnswer) bool { return !now.Before(a.until) })
	a, ok := s.answers[question]
	if !ok {
		if a = (sharedAnswer{now.Add(lasts), sync.OnceValues(gather)}); s.answers == nil {
			s.answers = make(map[string]sharedAnswer)
		}
		s.answers[question] = a
	}
	s.mu.Unlock()
	return a.get()
}
