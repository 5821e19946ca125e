package billing

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/drossel-dev/drossel/node/meter/internal/triage"
)

func TestWebPageConfirmsNothing(t *testing.T) {
	for body, want := range map[string]triage.Kind{
		"":                             triage.Accepted,
		`{"policy":"login"}`:           triage.Accepted,
		"<html><body>OK</body></html>": triage.Accepted,
		"<html>Sign in</html>":         triage.Unavailable,
		"\n<!doctype html><script src=app.js></script>": triage.Unavailable,
	} {
		receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) }))
		sink, err := New(Config{URL: receiver.URL})
		if err != nil {
			t.Fatal(err)
		}
		if got := sink.postCloudEvents(t.Context(), nil); got.Kind != want {
			t.Errorf("%q: %+v", body, got)
		}
		receiver.Close()
	}
}
