package llm

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func readBody(t interface{ Fatal(...any) }, body string) (parsedRequest, int) {
	r, err := http.NewRequest("POST", "/v1/chat/completions", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	a, status, _ := parseRequest(r, Metered, 1<<20)
	return a, status
}

// TestWithUsage: asking for the usage changes nothing else of a request.
func TestWithUsage(t *testing.T) {
	for body, want := range map[string]string{
		`{"stream":true}`:                                                           `{"stream":true,"stream_options":{"include_usage":true}}`,
		"\ufeff { \"stream\" : true\t}\r\n":                                         ` { "stream" : true` + "\t" + `,"stream_options":{"include_usage":true}}` + "\r\n",
		`{"stream_options": null, "stream": true}`:                                  `{"stream_options": {"include_usage":true}, "stream": true}`,
		`{"stream_options":{ },"stream":true}`:                                      `{"stream_options":{"include_usage":true},"stream":true}`,
		`{"stream_options":{"x":[1]},"stream":true}`:                                `{"stream_options":{"include_usage":true,"x":[1]},"stream":true}`,
		`{"stream_options":{"include_usage":true,"include_usage":0},"stream":true}`: `{"stream_options":{"include_usage":true,"include_usage":true},"stream":true}`,
		`{"stream_options":{"x":1,"include_usage":false},"stream":true}`:            `{"stream_options":{"x":1,"include_usage":true},"stream":true}`,
		`{"stream\u005foptions":{"include_usage":null},"stream":true,"a":1}`:        `{"stream\u005foptions":{"include_usage":true},"stream":true,"a":1}`,
	} {
		a, status := readBody(t, body)
		if status != 0 || !a.needsUsageOption() {
			t.Errorf("%s: status %d, the usage is missing: %v", body, status, a.needsUsageOption())
		}
		if got := string(a.withUsage()); got != want {
			t.Errorf("%s became\n%s, want\n%s", body, got, want)
		}
	}
	for _, body := range []string{`{}`, `{"stream":false}`, `{"stream":true,"stream_options":{"include_usage":true}}`, `{"stream":true,"stream":false}`, `[]`} {
		if a, _ := readBody(t, body); a.needsUsageOption() {
			t.Errorf("%s: the usage would be asked for", body)
		}
	}
}

// TestWithUsageOfAny: whatever else a request has, it stays as it is, and is valid.
func TestWithUsageOfAny(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a-z"\\{}\[\],:é ]{0,9}`)
		fields := make(map[string]any)
		for name, value := range rapid.MapOf(text, text).Draw(t, "others") {
			fields["_"+name] = map[string]any{name: []any{value, 1.5, nil}}
		}
		fields["stream"] = true
		options := map[string]any{}
		for name, value := range rapid.MapOf(text, text).Draw(t, "options") {
			options["_"+name] = value
		}
		switch rapid.IntRange(0, 3).Draw(t, "has") {
		case 1:
			fields["stream_options"] = nil
		case 2:
			options["include_usage"] = rapid.SampledFrom([]any{false, nil, "yes"}).Draw(t, "said")
			fallthrough
		case 3:
			fields["stream_options"] = options
		default:
			options = map[string]any{}
		}
		body, err := json.MarshalIndent(fields, rapid.SampledFrom([]string{"", " "}).Draw(t, "prefix"), "\t")
		if err != nil {
			t.Fatal(err)
		}
		a, status := readBody(t, string(body))
		if status != 0 {
			t.Fatalf("%s: status %d", body, status)
		}
		var got map[string]any
		if err := json.Unmarshal(a.withUsage(), &got); err != nil {
			t.Fatalf("%s became %s: %v", body, a.withUsage(), err)
		}
		if fields["stream_options"] == nil {
			options = map[string]any{}
		}
		options["include_usage"] = true
		fields["stream_options"] = options
		if !reflect.DeepEqual(got, fields) {
			t.Errorf("%s became %s", body, a.withUsage())
		}
	})
}

// FuzzRequest: whatever a client sends is refused, or can be sent on with and without its usage.
func FuzzRequest(f *testing.F) {
	for _, seed := range []string{`{"stream":true}`, `{"stream_options":{"a":1},"n":-1,"max_tokens":1e300,"model":7}`, `[[{}]]`, `"a"`, "\ufeff{}", `{"model":"a","MODEL":"b"}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, body string) {
		a, status := readBody(t, body)
		if status != 0 {
			return
		}
		if a.maxOutput < 0 || a.maxOutput > 1<<53 {
			t.Errorf("%s may generate %d tokens", body, a.maxOutput)
		}
		if a.needsUsageOption() && !json.Valid(a.withUsage()) {
			t.Errorf("%s became %s", body, a.withUsage())
		}
	})
}

// BenchmarkReader reads a stream of a thousand tokens.
func BenchmarkReader(b *testing.B) {
	const chunk = `data: {"id":"chatcmpl-1","object":"chat.completion.chunk","created":1,"model":"m","choices":[{"index":0,"delta":{"content":"word"},` +
		`"finish_reason":null}],"usage":null}` + "\n\n"
	body := []byte(strings.Repeat(chunk, 1000))
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		var r Reader
		_, _ = r.Write(body)
	}
}
