package web

import (
	"net/http"
	"testing"
)

func TestAuthReadsTheFirstOfSeveralHeaders(t *testing.T) {
	cfg := AuthConfig{Attributes: map[string]string{"api_key": "x-api-key, Authorization"}}
	for _, c := range []struct {
		header http.Header
		want   string
	}{
		{http.Header{"X-Api-Key": {"a"}}, "a"},
		{http.Header{"Authorization": {"b"}}, "b"},
		{http.Header{"X-Api-Key": {"a"}, "Authorization": {"b"}}, "a"},
		{http.Header{"X-Api-Key": {""}, "Authorization": {"b"}}, "b"},
		{http.Header{"X-Api-Key": {"a", "c"}, "Authorization": {"b"}}, ""},
		{http.Header{}, ""},
	} {
		var lim answers
		if authorize(cfg, &lim, "GET", "/v1/auth", c.header); lim.asked.Attributes["api_key"] != c.want {
			t.Errorf("%v: got %v, want the key %q", c.header, lim.asked.Attributes, c.want)
		}
	}
}
