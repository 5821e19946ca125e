package llm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestReaderSplit: the same events mean the same however they are written, and cut into pieces.
func TestReaderSplit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.Int64Range(0, 1<<40)
		in, cached, written, begun, more := number.Draw(t, "in"), number.Draw(t, "cached"), number.Draw(t, "written"), number.Draw(t, "begun"), number.Draw(t, "more")
		words := rapid.SliceOf(rapid.StringMatching(`[a-zé ,"\\{}:\[\]\n]{0,12}`)).Draw(t, "words")
		events := []string{fmt.Sprintf(`{"type":"message_start","message":{"type":"message","usage":{"input_tokens":%d,"cache_read_input_tokens":%d,`+
			`"cache_creation_input_tokens":%d,"output_tokens":%d}}}`, in+1, cached, written, begun)}
		for _, w := range words {
			events = append(events, fmt.Sprintf(`{"type":"content_block_delta","delta":{"type":"text_delta","text":%q}}`, w))
		}
		events = append(events, fmt.Sprintf(`{"type":"message_delta","usage":{"output_tokens":%d}}`, begun+more), `{"type":"message_stop"}`)
		u := read([]byte(write(t, events)), rapid.IntRange(1, 200).Draw(t, "size"))
		u.textBytes, u.chunks = 0, 0
		want := Usage{
			Form: AnthropicMessages, Input: in + 1 + cached + written, CachedInput: cached, CacheWrite: written, Output: begun + more, Counted: true, Ended: true,
		}
		if u != want {
			t.Errorf("%+v, want\n%+v", u, want)
		}
	})
}

// write writes events in one of the ways that are legal: as server-sent events, as frames, or packed.
func write(t *rapid.T, events []string) string {
	var b strings.Builder
	if rapid.Bool().Draw(t, "frames") {
		for _, e := range events {
			b.WriteString(invoked(e))
		}
		return b.String()
	}
	end := rapid.SampledFrom([]string{"\n", "\r", "\r\n"}).Draw(t, "end")
	between := rapid.SampledFrom([]string{"", ": wait" + end, end, "id: 7" + end, "event: x" + end})
	for _, e := range events {
		b.WriteString(between.Draw(t, "between") + "data:" + rapid.SampledFrom([]string{"", " "}).Draw(t, "space") + e + end + end)
	}
	if rapid.Bool().Draw(t, "packed") {
		return packed(b.String())
	}
	return b.String()
}

// TestUsageFilterSplit: the caller gets all but the event with the usage, however the stream is cut.
func TestUsageFilterSplit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		end := rapid.SampledFrom([]string{"\n", "\r", "\r\n"}).Draw(t, "end")
		event := rapid.SampledFrom([]string{
			`data: {"object":"chat.completion.chunk","choices":[{"delta":{"content":"a"}}],"usage":null}`, `data: {"usage":{"prompt_tokens":1},"choices":[{}]}`,
			": wait", "event: ping" + end + "data: {}", `data: {"choices":[],"prompt_filter_results":[{}]}`, `data: {"error":{"message":"x"}}`, "", "data: {", "data: [DONE]",
		})
		var body, want strings.Builder
		for range rapid.IntRange(0, 6).Draw(t, "events") {
			e := event.Draw(t, "event") + end + end
			body.WriteString(e)
			want.WriteString(e)
			if rapid.Bool().Draw(t, "usage") {
				body.WriteString(`data: {"choices":[],"usage":{"prompt_tokens":1,"completion_tokens":2}}` + end + end)
			}
		}
		size := rapid.IntRange(1, 100).Draw(t, "size")
		if got := hidden(body.String(), size); got != want.String() {
			t.Errorf("%q became\n%q, want\n%q", body.String(), got, want.String())
		}
	})
}

func hidden(body string, size int) string {
	var h usageFilter
	var r Reader
	var got strings.Builder
	for len(body) > 0 {
		n := min(size, len(body))
		got.Write(h.feed(&r, []byte(body[:n])))
		body = body[n:]
	}
	got.Write(h.flush(&r))
	_ = r.Close()
	return got.String()
}

// TestUsageFilterBuffersLittle: an event goes on as soon as it is known to have more than the usage.
func TestUsageFilterBuffersLittle(t *testing.T) {
	var h usageFilter
	var r Reader
	const begin = `data: {"object":"chat.completion.chunk","choices":[{`
	if got := string(h.feed(&r, []byte(begin))); got != begin {
		t.Errorf("%q passed, want all of %q", got, begin)
	}
	if got := string(h.feed(&r, []byte(`"delta":{}}]}`))); got != `"delta":{}}]}` {
		t.Errorf("then %q passed", got)
	}
	h, r = usageFilter{}, Reader{}
	long := []byte(`data: {"id":"` + strings.Repeat("x", 2*maxBuffered))
	if got := h.feed(&r, long); len(got) != len(long) {
		t.Errorf("%d bytes of %d passed", len(got), len(long))
	}
}

// FuzzReader: nothing that is read does any harm, it means the same in any pieces, and what is not the usage passes unchanged.
func FuzzReader(f *testing.F) {
	for _, a := range answers {
		f.Add([]byte(a.body), uint8(7))
		f.Add([]byte(packed(a.body)), uint8(1))
	}
	f.Fuzz(func(t *testing.T, body []byte, size uint8) {
		whole, pieces := read(body, max(1, len(body))), read(body, int(size)+1)
		if whole != pieces {
			t.Errorf("%+v as a whole, %+v in pieces", whole, pieces)
		}
		if whole.Input < 0 || whole.Output < 0 || whole.CachedInput > whole.Input || whole.CacheWrite > whole.Input || whole.Reasoning > whole.Output {
			t.Errorf("%+v", whole)
		}
		if got := hidden(string(body), int(size)+1); len(got) > len(body) || !bytes.Contains(body, []byte("usage")) && got != string(body) {
			t.Errorf("%q became %q", body, got)
		}
	})
}
