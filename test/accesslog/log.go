package accesslog

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// Lines is the number of requests in a Log.
const Lines = 10_000

// Crawler is the address of a client that returns often, and sends many requests.
const Crawler = "198.18.4.163"

var paths = []string{"/", "/blog/1?ref=feed", "/blog/2", "/docs/", "/images/a.png", "/images/b.png", "/favicon.ico", "/robots.txt"}

// A Log has visits of up to a minute from several hundred addresses. Its lines are not in the order of time.
type Log struct {
	// File is the name of the log, which is in the combined format and compressed with gzip.
	File string
	// Arrivals has the sorted times of the requests of each address.
	Arrivals map[string][]time.Time
}

// Generate writes a log to a temporary directory.
func Generate(t testing.TB, random *rand.Rand) Log {
	t.Helper()
	l := Log{File: filepath.Join(t.TempDir(), "access.log.gz"), Arrivals: make(map[string][]time.Time)}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	now := time.Date(2026, 5, 31, 20, 0, 0, 0, time.UTC)
	for left := Lines; left > 0; {
		now = now.Add(time.Duration(random.IntN(90)) * time.Second)
		ip, requests := visit(random)
		seconds := 1 + random.IntN(59)
		for range min(requests, left) {
			at := now.Add(time.Duration(random.IntN(seconds)) * time.Second)
			fmt.Fprintf(w, "%s - - [%s] \"GET %s HTTP/1.1\" 200 %d \"-\" \"Mozilla/5.0\"\n",
				ip, at.Format("02/Jan/2006:15:04:05 -0700"), paths[random.IntN(len(paths))], random.IntN(100_000))
			l.Arrivals[ip] = append(l.Arrivals[ip], at)
			left--
		}
		slices.SortFunc(l.Arrivals[ip], time.Time.Compare)
	}
	if err := errors.Join(w.Close(), os.WriteFile(l.File, packed.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return l
}

func visit(random *rand.Rand) (ip string, requests int) {
	ip = fmt.Sprintf("198.18.%d.%d", random.IntN(8), random.IntN(256))
	switch kind := random.IntN(40); {
	case kind == 0:
		return Crawler, 20 + random.IntN(150)
	case kind < 4:
		return ip, 10 + random.IntN(60)
	}
	return ip, 1 + random.IntN(6)
}

// A Limit is a token bucket that gains one token in each Interval.
type Limit struct {
	Interval time.Duration
	Burst    int
}

// Denials returns how many requests are denied if each address has all the limits, and of how many
// addresses. A denied request consumes nothing.
func (l Log) Denials(limits ...Limit) (requests, addresses int) {
	for _, times := range l.Arrivals {
		n := denials(times, limits)
		requests += n
		addresses += min(n, 1)
	}
	return requests, addresses
}

func denials(times []time.Time, limits []Limit) (denied int) {
	refill := make([]time.Duration, len(limits)) // how long each bucket needs to be full again
	last := times[0]
	for _, at := range times {
		fits := true
		for i, l := range limits {
			refill[i] = max(refill[i]-at.Sub(last), 0)
			fits = fits && refill[i] <= time.Duration(l.Burst-1)*l.Interval
		}
		last = at
		if !fits {
			denied++
			continue
		}
		for i, l := range limits {
			refill[i] += l.Interval
		}
	}
	return denied
}
