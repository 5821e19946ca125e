package pace

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"
	"time"
)

// The wrappers in Node.js and Python are tested with the same cases.
func TestHeadersOfAllWrappers(t *testing.T) {
	var cases []struct {
		Status  int
		Headers map[string]string
		Ms      *int64
	}
	text, err := os.ReadFile("../clients/pauses.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		resp := &http.Response{StatusCode: c.Status, Header: http.Header{"Date": {"Sat, 01 Jan 2000 00:00:00 GMT"}}}
		for name, value := range c.Headers {
			resp.Header.Set(name, value)
		}
		if got, ok := requestedPause(resp, time.Now()); ok != (c.Ms != nil) || (ok && got.Milliseconds() != *c.Ms) {
			t.Errorf("%d %v: got %v, %v", c.Status, c.Headers, got, ok)
		}
	}
}
