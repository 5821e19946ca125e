package server

import (
	"strings"
	"testing"
)

func TestRepeatedAuthAttribute(t *testing.T) {
	for flag, want := range map[string]string{
		"api_key=Authorization,user=X-User,api_key=X-API-Key": "Authorization,X-API-Key",
		"api_key=X-API-Key,api_key=x-api-key":                 "X-API-Key",
		"api_key=X-API-Key,api_key=":                          "both disables api_key and names a header",
		"ip=X-Real-IP,ip=Forwarded":                           "clients can forge",
	} {
		f := forwardAuthFlags{attributes: strings.Split(flag, ","), fail: "open"}
		if err := f.validate(); err != nil {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", flag, err, want)
			}
		} else if got := f.config(nil, nil).Attributes["api_key"]; got != want {
			t.Errorf("%s: api_key is read from %q, want %s", flag, got, want)
		}
	}
}
