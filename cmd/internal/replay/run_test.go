package replay_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	godiff "github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/replay"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
	"github.com/drossel-dev/drossel/test/machine"
)

// limiterFunc is a Limiter of one function.
type limiterFunc func(context.Context, time.Time, policy.Request) (policy.Decision, error)

func (f limiterFunc) Check(ctx context.Context, at time.Time, req policy.Request) (policy.Decision, error) {
	return f(ctx, at, req)
}

func admit(context.Context, time.Time, policy.Request) (policy.Decision, error) {
	return policy.Decision{Allowed: true}, nil
}

// recorded is a log in memory.
type recorded struct {
	Entries []*weblog.Entry
	summary weblog.Summary
	next    int
}

func (r *recorded) Next() (*weblog.Entry, error) {
	if r.next == len(r.Entries) {
		return nil, io.EOF
	}
	r.next++
	return r.Entries[r.next-1], nil
}

func (r *recorded) Summary() weblog.Summary { return r.summary }

// again returns the same log, to be read from its start.
func (r *recorded) again() *recorded { return &recorded{Entries: r.Entries, summary: r.summary} }

// record reads a file, or a text if there is no name.
func record(t *testing.T, name, text string) *recorded {
	t.Helper()
	if name == "" {
		name = "-"
	}
	log, err := weblog.Open([]string{name}, strings.NewReader(text), weblog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	r := &recorded{}
	for {
		e, err := log.Next()
		if err == io.EOF {
			r.summary = log.Summary()
			return r
		}
		if err != nil {
			t.Fatal(err)
		}
		r.Entries = append(r.Entries, e)
	}
}

func smallLog(t *testing.T) *recorded {
	t.Helper()
	return record(t, small, "")
}

func tenPerMinute(by string) *buckets {
	return newBuckets(bucket.Limit{Count: 10, Per: time.Minute, Burst: 5}, by)
}

func TestRunChecksInOrder(t *testing.T) {
	web := smallLog(t)
	var times []time.Time
	lim := limiterFunc(func(_ context.Context, at time.Time, req policy.Request) (policy.Decision, error) {
		e := web.Entries[len(times)]
		want := policy.Request{Policy: "api", Attributes: e.Attributes()}
		if diff := godiff.Diff(want, req); diff != "" || !at.Equal(e.At) {
			t.Errorf("line %d at %v, checked at %v (-want +got):\n%s", e.Line, e.At, at, diff)
		}
		times = append(times, at)
		return policy.Decision{Allowed: true}, nil
	})
	r, err := replay.Run(t.Context(), web, lim, replay.Options{Policy: "api"})
	if err != nil {
		t.Fatal(err)
	}
	sorted := slices.IsSortedFunc(times, time.Time.Compare)
	if len(times) != 53 || !sorted || r.Requests != 53 || r.Keys != 1 || r.Nodes != 1 {
		t.Errorf("%d checks, report %+v; want 53 in order, one key, one node", len(times), r)
	}
}

func TestRunReportsProgress(t *testing.T) {
	log := &recorded{}
	at := time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)
	for i := range 2500 {
		log.Entries = append(log.Entries, &weblog.Entry{At: at.Add(time.Duration(i) * time.Second)})
	}
	var told []int64
	_, err := replay.Run(t.Context(), log, limiterFunc(admit), replay.Options{Progress: func(done int64, until time.Time) {
		if told = append(told, done); until.Sub(at) != time.Duration(done-1)*time.Second {
			t.Errorf("%d are done until %v", done, until)
		}
	}})
	if err != nil || !slices.Equal(told, []int64{1000, 2000}) {
		t.Errorf("%v, progress %v, want 1000 and 2000", err, told)
	}
}

func TestRunWithoutKey(t *testing.T) {
	r, err := replay.Run(t.Context(), smallLog(t), limiterFunc(admit), replay.Options{Key: []string{"user", "path"}})
	if err != nil {
		t.Fatal(err)
	}
	if r.NoKey != 26 || r.Requests != 27 || r.Admitted != 27 || r.Unparsed != 6 {
		t.Errorf("%d without a key, %d requests, %d unread; want 26, 27, 6", r.NoKey, r.Requests, r.Unparsed)
	}
}

func TestRunKeysAreDistinct(t *testing.T) {
	var lines strings.Builder
	for _, agent := range []string{`a", "b`, `a, b`, `a`, `a `, `"a"`} {
		agent = strings.ReplaceAll(agent, `"`, `\"`)
		for _, user := range []string{"u", "u, a"} {
			fmt.Fprintf(&lines, `192.0.2.1 - %s [01/Mar/2026:09:00:00 +0000] "GET / HTTP/1.1" 200 1 "-" "%s"`+"\n", user, agent)
		}
	}
	web := record(t, "", lines.String())
	if len(web.Entries) != 10 {
		t.Fatalf("%d entries", len(web.Entries))
	}
	deny := limiterFunc(func(context.Context, time.Time, policy.Request) (policy.Decision, error) {
		return policy.Decision{}, nil
	})
	r, err := replay.Run(t.Context(), web, deny, replay.Options{Key: []string{"user", "agent"}, Top: 3})
	if err != nil {
		t.Fatal(err)
	}
	if r.Keys != 10 || r.DeniedKeys != 10 {
		t.Errorf("%d keys and %d denied, want 10 and 10", r.Keys, r.DeniedKeys)
	}
	want := []replay.KeyCount{{`u, a|"\"a\""`, 0, 1}, {`u, a|"a\", \"b"`, 0, 1}, {`u, a|a`, 0, 1}}
	if diff := godiff.Diff(want, r.Top); diff != "" {
		t.Errorf("top (-want +got):\n%s", diff)
	}
}

func TestRunUnknownAttribute(t *testing.T) {
	r, err := replay.Run(t.Context(), smallLog(t), limiterFunc(admit), replay.Options{Key: []string{"ip", "tenant"}})
	if r != nil || !errors.Is(err, replay.ErrAttribute) || !strings.Contains(err.Error(), `"tenant"`) ||
		!strings.Contains(err.Error(), "ip, method") {
		t.Errorf("Run = %v, %v; want ErrAttribute that names tenant and what there is", r, err)
	}
}

func TestRunRefused(t *testing.T) {
	lim := limiterFunc(func(_ context.Context, _ time.Time, req policy.Request) (policy.Decision, error) {
		if req.Attributes["user"] == "bob" {
			return policy.Decision{}, fmt.Errorf("%w: no \x1bbobs", policy.ErrInvalid)
		}
		return policy.Decision{Allowed: true}, nil
	})
	r, err := replay.Run(t.Context(), smallLog(t), lim, replay.Options{Key: []string{"ip"}})
	if err != nil {
		t.Fatal(err)
	}
	if r.Refused != 16 || r.Requests != 37 || r.Keys != 7 {
		t.Errorf("%d refused, %d requests, %d keys; want 16, 37, 7", r.Refused, r.Requests, r.Keys)
	}
	var b strings.Builder
	if err := r.WriteText(&b, 80); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(b.String(), "first invalid request, line 21: invalid request: no ?bobs\n") {
		t.Errorf("the text does not say why:\n%s", b.String())
	}
}

func TestRunStops(t *testing.T) {
	broken := errors.New("node is gone")
	for name, test := range map[string]struct {
		fail func(context.CancelFunc) error
		want error
		text string
	}{
		"limiter":  {func(context.CancelFunc) error { return broken }, broken, "after 9 requests: line "},
		"canceled": {func(cancel context.CancelFunc) error { cancel(); return nil }, context.Canceled, "after 10 requests"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			checks := 0
			lim := limiterFunc(func(context.Context, time.Time, policy.Request) (policy.Decision, error) {
				if checks++; checks == 10 {
					return policy.Decision{}, test.fail(cancel)
				}
				return policy.Decision{Allowed: true}, nil
			})
			r, err := replay.Run(ctx, smallLog(t), lim, replay.Options{Key: []string{"ip"}})
			if !errors.Is(err, test.want) || !strings.Contains(err.Error(), test.text) {
				t.Errorf("error %v, want %v saying %q", err, test.want, test.text)
			}
			if r == nil || r.Admitted != 9 || checks != 10 {
				t.Errorf("report %+v after %d checks, want 9 admitted after 10", r, checks)
			}
		})
	}
}

func TestWriteJSON(t *testing.T) {
	r, err := replay.Run(t.Context(), smallLog(t), tenPerMinute("user"), replay.Options{Key: []string{"user"}, Nodes: 3})
	if err != nil {
		t.Fatal(err)
	}
	const some = `{"requests":27,"admitted":22,"denied":5,"skipped":32,"keys":3,"denied_keys":1,"nodes":3,` +
		`"top":[{"key":"bob","admitted":11,"denied":5}],"formats":["combined or common (Apache, nginx)"]}` + "\n"
	empty, err := replay.Run(t.Context(), &recorded{}, tenPerMinute("ip"), replay.Options{Key: []string{"ip"}})
	if err != nil {
		t.Fatal(err)
	}
	const none = `{"requests":0,"admitted":0,"denied":0,"skipped":0,"keys":0,"denied_keys":0,"nodes":1,"top":[]}` + "\n"
	for want, r := range map[string]*replay.Report{some: r, none: empty} {
		var b bytes.Buffer
		if err := r.WriteJSON(&b); err != nil || b.String() != want {
			t.Errorf("WriteJSON gives %v and\n%swant\n%s", err, b.String(), want)
		}
	}
}

func TestWriteText(t *testing.T) {
	want, err := os.ReadFile("testdata/small.txt")
	if err != nil {
		t.Fatal(err)
	}
	r, err := replay.Run(t.Context(), smallLog(t), tenPerMinute("ip"), replay.Options{Key: []string{"ip"}, Top: 1})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := r.WriteText(&b, 0); err != nil {
		t.Fatal(err)
	}
	if diff := godiff.Diff(string(want), b.String()); diff != "" {
		t.Errorf("text differs from testdata/small.txt (-want +got):\n%s", diff)
	}
	for _, width := range []int{-1, 1, 72, 80, 120, 160, 1000} {
		b.Reset()
		if err := r.WriteText(&b, width); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			if n := len(strings.TrimRight(line, "\n")); n > max(72, min(width, 160)) && width > 0 || n > 160 {
				t.Errorf("width %d: %d columns in %q", width, n, line)
			}
		}
	}
}

func TestWriteTextEmptyLog(t *testing.T) {
	r, err := replay.Run(t.Context(), &recorded{}, limiterFunc(admit), replay.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := r.WriteText(&b, 80); err != nil {
		t.Fatal(err)
	}
	const want = `requests          0
admitted          0      -
denied            0      -
skipped           0  unparsable 0, without a key 0, invalid 0
keys              0  by nothing (one shared key); 0 denied at least once
nodes             1
`
	if b.String() != want {
		t.Errorf("text is\n%s\nwant\n%s", b.String(), want)
	}
}

// TestWriteTextIsSafe: what clients chose can't move the reader's cursor.
func TestWriteTextIsSafe(t *testing.T) {
	line := `192.0.2.1 - - [01/Mar/2026:09:00:00 +0000] "GET / HTTP/1.1" 200 1 "-" "\x1b[2J` + strings.Repeat("long", 100)
	web := record(t, "", line+"\"\n\x1b]0;title\x07\n")
	deny := limiterFunc(func(context.Context, time.Time, policy.Request) (policy.Decision, error) {
		return policy.Decision{}, nil
	})
	r, err := replay.Run(t.Context(), web, deny, replay.Options{Key: []string{"agent"}})
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	if err := r.WriteText(&b, 80); err != nil {
		t.Fatal(err)
	}
	if strings.ContainsAny(b.String(), "\x1b\x07") {
		t.Errorf("text has control characters: %q", b.String())
	}
	for _, shown := range []string{`[2Jlong`, "?]0;title?"} {
		if !strings.Contains(b.String(), shown) {
			t.Errorf("text lacks %q: %q", shown, b.String())
		}
	}
}

type brokenWriter struct{ err error }

func (w brokenWriter) Write([]byte) (int, error) { return 0, w.err }

func TestWritePropagatesErrors(t *testing.T) {
	r, err := replay.Run(t.Context(), &recorded{}, limiterFunc(admit), replay.Options{})
	if err != nil {
		t.Fatal(err)
	}
	w := brokenWriter{errors.New("pipe closed")}
	if err := r.WriteJSON(w); !errors.Is(err, w.err) {
		t.Errorf("WriteJSON: error %v, want that of the writer", err)
	}
	if err := r.WriteText(w, 80); !errors.Is(err, w.err) {
		t.Errorf("WriteText: error %v, want that of the writer", err)
	}
}

// endless is a log of a server that never ends, of 100 clients.
type endless struct {
	lines int
	rest  string
}

func (e *endless) Read(b []byte) (int, error) {
	if e.rest == "" {
		at := time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC).Add(time.Duration(e.lines/50) * time.Second)
		e.rest = fmt.Sprintf("198.18.0.%d - - [%s] \"GET /%d HTTP/1.1\" 200 7 \"-\" \"%0200d\"\n", e.lines%100,
			at.Format("02/Jan/2006:15:04:05 -0700"), e.lines, e.lines)
		e.lines++
	}
	n := copy(b, e.rest)
	e.rest = e.rest[n:]
	return n, nil
}

// TestRunMemoryIsIndependentOfLogSize: what is held after 130,000 requests is what was held after 80,000.
func TestRunMemoryIsIndependentOfLogSize(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	log, err := weblog.Open([]string{"-"}, &endless{}, weblog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	checks := 0
	var held [2]int64
	measure := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	lim := limiterFunc(func(context.Context, time.Time, policy.Request) (policy.Decision, error) {
		switch checks++; checks {
		case 80_000:
			held[0] = measure()
		case 130_000:
			held[1] = measure()
			cancel()
		}
		return policy.Decision{Allowed: true}, nil
	})
	if _, err := replay.Run(ctx, log, lim, replay.Options{Key: []string{"ip"}}); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if grown := held[1] - held[0]; grown > 10<<20 {
		t.Errorf("%d bytes are held after 80,000 requests and %d more after 130,000", held[0], grown)
	}
}
