package door

import (
	"testing"
	"unicode/utf8"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/proto"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "bob": "bob", "J\xf6rg": "J\uf7f6rg", "\xff\x00": "\uf7ff\x00", "é\xc3": "é\uf7c3", "\ufffd": "\ufffd", "\xe2\x82": "\uf7e2\uf782",
	} {
		if got := Text(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// FuzzLenientMessage: what can be read is read as ever, and if something can't, it is not for its texts.
func FuzzLenientMessage(f *testing.F) {
	f.Add([]byte("\n\x04edge\x12\x0b\n\t\n\x04user\x12\x01\xff"))
	f.Add([]byte("\n\x01\xff\x1a\x00"))
	f.Add([]byte("\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var in, plain rls.RateLimitRequest
		err := (&lenientMessage{&in}).Unmarshal(b)
		if proto.Unmarshal(b, &plain) == nil && (err != nil || !proto.Equal(&in, &plain)) {
			t.Fatalf("%v %v, want %v", err, &in, &plain)
		}
		if err == nil && !utf8.ValidString(in.GetDomain()) {
			t.Fatalf("%q", in.GetDomain())
		}
	})
}
