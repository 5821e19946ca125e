package web

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

const leanCheck = `{"policy":"api"}` + "\tkann\n"

func openLeanStream(t *testing.T, lim Limiter, lean LeanConfig) testStream {
	t.Helper()
	return openTestStream(t, Handler(lim, Config{Lean: &lean}), "/v1/stream", 101)
}

// A scriptedLimiter returns one decision, and keeps the latest request.
type scriptedLimiter struct {
	Limiter
	decision policy.Decision
	got      policy.Request
}

func (l *scriptedLimiter) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	l.got = req
	return l.decision, nil
}

// newTestWorker returns a worker of a stream that has no connection.
func newTestWorker(lim Limiter) *lineWorker {
	return newLineWorker(&checkStream{
		server: newServer(lim, Config{Lean: new(LeanConfig)}), handler: Handler(lim, Config{}),
		template: httptest.NewRequest(http.MethodPost, "/v1/check", nil),
	})
}

// decodeLean converts a lean answer to the JSON of a decision, as the clients do.
func decodeLean(t *rapid.T, answer string) (d Decision) {
	f := strings.Split(strings.TrimSuffix(answer, "\n"), "\t")[1:]
	var n [4]int64
	for i := range n {
		var err error
		if n[i], err = strconv.ParseInt(f[i], 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	d = Decision{
		Allowed: true, Limit: n[0], Remaining: n[1], ResetAfter: seconds(n[2]), Window: seconds(n[3]),
		Policy: f[4], LimitName: f[5], Unit: f[6], DecidedBy: f[7], Node: f[8],
	}
	if f[9]+f[10]+f[11] != "" {
		d.Identity = &identityJSON{f[9], f[10], f[11]}
	}
	if len(f) > 12 {
		d.HTTP = &httpJSON{Key: f[12], Admission: f[13], Keyless: f[14], Headers: map[string]string{}}
		for i, name := range strings.Fields(f[15]) {
			d.HTTP.Headers[name] = f[16+i]
		}
	}
	return d
}

// drawCheck returns one check as the body of a request, and as the form and fields of a lean line.
func drawCheck(t *rapid.T) (body, lean string) {
	text := rapid.SampledFrom([]string{"", "ann", "192.0.2.1", "2001:db8::1", "/a/../b?c", "OPTIONS", "é {x}", `"`})
	whole, form, fields := map[string]any{"policy": "api"}, map[string]any{"policy": "api"}, ""
	optional := func(into map[string]any, name, tag string, values *rapid.Generator[string]) {
		if rapid.Bool().Draw(t, "has "+name) {
			into[name] = values.Draw(t, name)
			fields += fmt.Sprint("\t", tag, into[name])
		}
	}
	if parts := rapid.SliceOfN(text, 0, 3).Draw(t, "parts"); len(parts) > 0 {
		whole["parts"] = parts
		fields += "\tk" + strings.Join(parts, "\tk")
	}
	optional(whole, "request_id", "q", text)
	if rapid.Bool().Draw(t, "has attributes") {
		attributes := map[string]any{}
		whole["attributes"], form["attributes"] = attributes, struct{}{}
		for _, name := range []string{"user", "route_pattern", "route", "method"} {
			optional(attributes, name, "a"+name+"\t", text)
		}
	}
	if rapid.Bool().Draw(t, "has http") {
		h := map[string]any{}
		whole["http"], form["http"] = h, struct{}{}
		for _, name := range []string{"ip", "method", "host", "path"} {
			optional(h, name, name[:1], text)
		}
		_, outer := nested.Summary{}.Report(headers.Default(), time.Time{}, policy.Decision{Allowed: true, Limit: 7})
		optional(h, "outer", "o", rapid.Just(outer))
	}
	wholeText, _ := json.Marshal(whole)
	formText, _ := json.Marshal(form)
	return string(wholeText), string(formText) + fields
}

// drawDecision returns a plain admission in which one field, if any, has a random value.
func drawDecision(t *rapid.T) policy.Decision {
	d := policy.Decision{Allowed: true, Policy: "api", Limit: 5, Remaining: 4, Window: time.Minute, DecidedBy: 1}
	value := reflect.ValueOf(&d).Elem()
	switch field := value.Field(rapid.IntRange(0, value.NumField()-1).Draw(t, "field")); {
	case !field.CanSet():
	case field.Kind() == reflect.Bool:
		field.SetBool(!field.Bool())
	case field.Kind() == reflect.String:
		field.SetString(rapid.SampledFrom([]string{"", "é", "a\tb", "a\nb", "\xff"}).Draw(t, "text"))
	case field.CanInt():
		field.SetInt(rapid.Int64Range(0, 100).Draw(t, "number"))
	case field.CanUint():
		field.SetUint(1)
	case field.Kind() == reflect.Array:
		field.Index(0).SetUint(1)
	case field.Kind() == reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		if d.User != nil {
			d.User.Tenant = rapid.SampledFrom([]string{"", "acme"}).Draw(t, "tenant")
		}
	}
	return d
}

func TestLeanLineIsACheck(t *testing.T) {
	leanAnswers := 0
	rapid.Check(t, func(t *rapid.T) {
		lim := &scriptedLimiter{decision: drawDecision(t)}
		w, lines := newTestWorker(lim), lineParser{acceptsLean: true}
		ask := func(text string) (string, policy.Request) {
			line, err := lines.parse(text)
			if err != nil {
				t.Fatal(err)
			}
			lim.got = policy.Request{}
			return string(w.serve(&line)), lim.got
		}
		body, lean := drawCheck(t)
		want, wantRequest := ask("1\t" + body + "\n")
		for range 2 { // the second finds its form decoded
			got, gotRequest := ask("+1\t" + lean + "\n")
			if strings.HasPrefix(got, "+1\t") {
				leanAnswers++
				text, _ := encode(decodeLean(t, got))
				got = "1\t200\t" + string(text)
			}
			isSame := got == want
			if gotJSON, ok := strings.CutPrefix(got, "1\t200\t"); ok { // the order of headers varies
				var a, b any
				isSame = json.Unmarshal([]byte(gotJSON), &a) == nil && json.Unmarshal([]byte(want[6:]), &b) == nil &&
					reflect.DeepEqual(a, b)
			}
			if !isSame || !reflect.DeepEqual(gotRequest, wantRequest) {
				t.Fatalf("%q\n got %s%+v\nwant %s%+v", lean, got, gotRequest, want, wantRequest)
			}
		}
	})
	if leanAnswers == 0 {
		t.Error("no answer was lean")
	}
}

func TestSlowLeanLinesDelayNoOther(t *testing.T) {
	lim := gatedLimiter{slow: make(chan struct{})}
	s := openLeanStream(t, lim, LeanConfig{})
	const slow = `{"policy":"slow"}` + "\tkann\n"
	s.ask("+1\t"+leanCheck+"+2\t"+slow, "+1\t") // an answer is left behind
	s.ask("+3\t"+slow+"+4\t"+leanCheck, "+4\t") // a line is left behind
	close(lim.slow)
	s.ask("", "+", "+")
}

func TestPipelinedLinesKeepTheirTexts(t *testing.T) {
	s := openLeanStream(t, gatedLimiter{}, LeanConfig{})
	const n = 3 * maxStreamCalls
	var lines strings.Builder
	for i := 1; i <= n; i++ {
		fmt.Fprintf(&lines, "%s%d\t{\"policy\":\"<%[2]d>\"}\n", []string{"", "+"}[i%2], i)
	}
	go io.WriteString(s, lines.String())
	answered := map[string]bool{}
	for len(answered) < n {
		answer, err := s.in.ReadString('\n')
		id, _, _ := strings.Cut(strings.TrimPrefix(answer, "+"), "\t")
		if err != nil || answered[id] || !strings.Contains(answer, "<"+id+">") {
			t.Fatalf("got %q, %v", answer, err)
		}
		answered[id] = true
	}
}

func TestEachLeanLineIsAuthenticatedAndObserved(t *testing.T) {
	var isRevoked atomic.Bool
	traces, failures := make(chan []string, 8), make(chan error, 8)
	lean := &LeanConfig{
		Authenticate: func(ctx context.Context, c *door.Caller) (context.Context, error) {
			traces <- c.Header("traceparent")
			if isRevoked.Load() || c.Header("Authorization") == nil || c.Method != "POST /v1/check" {
				return nil, door.ErrUnauthenticated
			}
			return ctx, nil
		},
	}
	observe := func(_ string, err error) { failures <- err }
	s := openTestStream(t, Handler(gatedLimiter{}, Config{Lean: lean, Observe: observe}), "/v1/stream", 101)
	s.ask("+1\ttraceparent: 00-1\t"+leanCheck, "+1\t")
	if trace, err := <-traces, <-failures; len(trace) != 1 || trace[0] != "00-1" || err != nil {
		t.Errorf("got the trace %q and the error %v", trace, err)
	}
	s.ask("+2\t{}\tx\n", "2\t400\t")
	if trace, err := <-traces, <-failures; trace != nil || !strings.HasPrefix(fmt.Sprint(err), "status 400: ") {
		t.Errorf("got the trace %q and the error %v", trace, err)
	}
	isRevoked.Store(true)
	s.ask("+3\t"+leanCheck, "3\t401\t")
}

func TestInvalidLeanLineFailsAlone(t *testing.T) {
	s := openLeanStream(t, gatedLimiter{}, LeanConfig{})
	var attributes strings.Builder
	for i := range door.MaxAttributes + 1 {
		fmt.Fprintf(&attributes, "\ta%d\t", i)
	}
	for _, check := range []string{
		"{\tkann", "{}\t\tkann", "{}\tk\xff", "{}\tauser", "{}\ti192.0.2.1", `{"http":{}}` + "\to!",
		"{}" + strings.Repeat("\tk", policy.MaxKeyParts+1), "{}" + attributes.String(),
	} {
		s.ask("+1\t"+check+"\n", "1\t400\t"+`{"error":{"code":"invalid_argument"`)
	}
	s.ask("+2\t"+leanCheck, "+2\t")
}

// Without LeanConfig, a lean line would skip a program's own authentication.
func TestLeanLinesNeedTheirConfig(t *testing.T) {
	openTestStream(t, Handler(gatedLimiter{}, Config{}), "/v1/stream", 101).ask("+1\t"+leanCheck, "0\t400\t")
}

func TestMemoIsBounded(t *testing.T) {
	var m memo[int]
	for size := range 2 * maxMemoBytes {
		if got := m.get(strings.Repeat("x", size), func(text string) int { return len(text) }); got != size {
			t.Fatalf("got %d, want %d", got, size)
		}
		for text := range m.results {
			if len(m.results) > maxMemos || len(text) > maxMemoBytes {
				t.Fatalf("it keeps %d texts, one of %d bytes", len(m.results), len(text))
			}
		}
	}
}

// FuzzStreamLine checks that each line of either kind gets one line as its answer, unless it ends the stream.
func FuzzStreamLine(f *testing.F) {
	f.Add("1\t" + streamCheck)
	f.Add("7\tprefer: slot\t\tb3:1\t{}")
	f.Add("\t\t\n")
	f.Add("+1\t" + leanCheck)
	f.Add("+2\tPrefer: reservation\t" + `{"policy":"a\tb","http":{}}` + "\ti::1\tmGET\thx\tp/\tauser\tann\tq1\to")
	lim := gatedLimiter{slow: make(chan struct{})}
	close(lim.slow)
	w := newTestWorker(lim)
	f.Fuzz(func(t *testing.T, text string) {
		text, _, _ = strings.Cut(text, "\n")
		line, err := (&lineParser{acceptsLean: true}).parse(text)
		if err != nil {
			return
		}
		if line.id == 0 || line.header["Authorization"] != nil {
			t.Errorf("%q is read as %+v", text, line)
		}
		answer := strings.TrimPrefix(string(w.serve(&line)), "+")
		if !strings.HasPrefix(answer, fmt.Sprint(line.id, "\t")) || strings.Index(answer, "\n") != len(answer)-1 {
			t.Errorf("%q gets the answer %q", text, answer)
		}
	})
}
