package llmproxy

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

const providerPolicy = "policies: {provider: {key: [upstream, model], pausable: true, limits: {requests: 1000/s}}}"

func TestProviderPauses(t *testing.T) {
	const bobKey, wait = "drk_BOBSKEYBOBSKEYBOBSKEY", "Retry-After: 30"
	post := func(r *rig, key, path, model, fields string) *httptest.ResponseRecorder {
		body := fmt.Sprintf(`{"model":%q,%s"messages":[{"role":"user","content":"hi"}]}`, model, fields)
		req := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
		req.Header.Set("Authorization", "Bearer "+key)
		w := httptest.NewRecorder()
		r.ServeHTTP(w, req)
		return w
	}
	on := newRig(t, "llm_proxy: {pause: provider}\n"+providerPolicy)
	off := newRig(t, providerPolicy)
	for name, c := range map[string]struct {
		rig                         *rig
		status                      int
		path, fields, headers, body string
		want                        time.Duration
	}{
		"seconds":      {headers: wait, body: "Rate limit reached for requests", want: 30 * time.Second},
		"milliseconds": {headers: wait + "\nRetry-After-Ms: 50000", want: 50 * time.Second},
		"date": {
			headers: "Date: Sat, 01 Jan 2000 00:00:00 GMT\nRetry-After: Sat, 01 Jan 2000 00:00:40 GMT", want: 40 * time.Second,
		},
		"gemini":         {body: `{"error":{"details":[{"retryDelay": "45.5s"}]}}`, want: 45500 * time.Millisecond},
		"capped":         {headers: "Retry-After: 86400", want: time.Minute},
		"tokens-used-up": {headers: wait + "\nX-Ratelimit-Remaining-Tokens: 0", body: "tokens per min", want: 30 * time.Second},

		"not-enabled":  {rig: off, headers: wait},
		"no-time":      {body: "insufficient_quota"},
		"overloaded":   {status: http.StatusServiceUnavailable, headers: wait},
		"too-large":    {headers: wait + "\nX-Ratelimit-Remaining-Tokens: 0", body: "Request too large"},
		"tokens-left":  {headers: wait + "\nAnthropic-Ratelimit-Input-Tokens-Remaining: 20000"},
		"tokens":       {headers: wait + "\nX-Ratelimit-Remaining-Tokens: -1", body: "exceeded token rate limit"},
		"large":        {headers: wait, fields: `"system":"` + strings.Repeat("a", maxOrdinaryBody) + `",`},
		"service-tier": {headers: wait, fields: `"service_tier":"flex",`},
		"counting":     {headers: wait, path: "/ai/v1/messages/count_tokens"},
	} {
		r, status := cmp.Or(c.rig, on), cmp.Or(c.status, http.StatusTooManyRequests)
		r.setKey(bobKey, policy.APIKey{User: "bob", Tenant: "other"})
		r.setAnswer(func(w http.ResponseWriter, _ *http.Request) {
			for line := range strings.Lines(c.headers) {
				name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
				w.Header().Set(name, value)
			}
			w.WriteHeader(status)
			io.WriteString(w, c.body)
		})
		begun := time.Now()
		if w := post(r, annKey, cmp.Or(c.path, chatPath), name, c.fields); w.Code != status || w.Body.String() != c.body {
			t.Errorf("%s: the first tenant gets %d %q", name, w.Code, w.Body)
		}
		r.setAnswer(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, chatAnswer) })
		w := post(r, bobKey, chatPath, name, "")
		got := max(statedWait(w.Header(), nil), 0)
		if (w.Code == http.StatusOK) != (c.want == 0) || got > c.want || got < c.want-time.Since(begun) {
			t.Errorf("%s: another tenant gets %d %q, want a pause of %v", name, w.Code, w.Body, c.want)
		}
		if w := post(r, bobKey, chatPath, "another", ""); w.Code != http.StatusOK {
			t.Errorf("%s: another model gets %d %q", name, w.Code, w.Body)
		}
	}
}
