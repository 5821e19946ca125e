package apikeys

import (
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// suspectFor is how long a client stays suspect after its last invalid key, or after it may retry.
const suspectFor = time.Minute

// Suspects remembers the clients that have lately sent an invalid key, or were denied for that. Clients
// share slots, so it may include others, but it never omits one. The zero value is ready for use.
type Suspects struct{ until [4096]atomic.Int64 }

func (s *Suspects) slot(client bucket.ID) *atomic.Int64 {
	return &s.until[client.Lo%uint64(len(s.until))]
}

// Add notes a client that may retry at the given time.
func (s *Suspects) Add(client bucket.ID, retryAt time.Duration) {
	raise(s.slot(client), int64(retryAt+suspectFor))
}

// Has reports whether a client is suspect.
func (s *Suspects) Has(client bucket.ID, now time.Duration) bool {
	return int64(now) < s.slot(client).Load()
}
