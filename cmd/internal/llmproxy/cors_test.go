package llmproxy

import (
	"strings"
	"testing"
)

func TestCORS(t *testing.T) {
	const app, other, preflight = "Origin: https://app.test", "Origin: https://app.test.other.test", "Access-Control-Request-Method: POST"
	off := newRig(t, tenantLimits)
	origins, err := ParseOrigins([]string{"https://App.test:443/"})
	off.must(err)
	r := newRig(t, "policies: {chat: {key: [], limits: {requests: 2/day}}}", func(c *Config) { c.Origins = origins })
	for _, res := range []result{
		off.expect(401, "OPTIONS "+chatPath, app, preflight),
		off.expect(200, "POST "+chatPath, app, asAnn),
		r.expect(403, "OPTIONS "+chatPath, other, preflight),
		r.expect(200, "POST "+chatPath, other, asAnn),
	} {
		if strings.Contains(res.wire, "Access-Control") {
			t.Errorf("want no CORS headers in\n%s", res.wire)
		}
	}
	for _, res := range []result{
		r.expect(204, "OPTIONS "+chatPath, app, preflight),
		r.expect(200, "POST "+chatPath, app, asAnn),
		r.expect(429, "POST "+chatPath, app, asAnn),
		r.expect(401, "POST "+chatPath, app),
		r.expect(200, "GET /ai/v1/models", app, asAnn),
	} {
		if res.Header.Get("Access-Control-Allow-Origin") != "https://app.test" || res.Header.Get("Vary") != "Origin" {
			t.Errorf("want CORS headers in\n%s", res.wire)
		}
	}
}
