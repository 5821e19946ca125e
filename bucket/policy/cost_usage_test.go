package policy

import (
	"strings"
	"testing"
)

func TestInvalidUsageAndStarts(t *testing.T) {
	for text, want := range map[string]string{
		"key: [], unlimited: true, usage: true":                                           "the policy has no key",
		"key: [token], unlimited: true, usage: true":                                      "are secrets",
		`key: ["user|token"], unlimited: true, usage: true`:                               "are secrets",
		"key: [user], unlimited: true, usage: {subject: token}":                           "are secrets",
		"key: [user], unlimited: true, usage: {per: requests}":                            `did you mean "request"`,
		"key: [user], unlimited: true, usage: {units: [tokens]}":                          "unknown unit",
		"key: [user], unlimited: true, usage: exact":                                      "want true or false",
		"key: [user], limits: [{quota: 5/day, starts: 3}]":                                "monthly quota",
		"key: [user], limits: [{rate: 5/s, starts: 3}]":                                   "monthly quota",
		"key: [user], limits: [{quota: 5/month, starts: 32}]":                             "1 to 31",
		"key: [user], limits: [{quota: 5/month, starts: 17th}]":                           "1 to 31",
		"key: [user], limits: [{quota: 5/month, starts: a}, {quota: 9/month, starts: b}]": "use the same one for all",
	} {
		_, err := Parse("limits.yaml", []byte("version: 1\nattributes: {token: {hash: true}}\npolicies:\n  p: {"+text+"}\n"))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "limits.yaml:4:") {
			t.Errorf("%s: %v, want %q at line 4", text, err, want)
		}
	}
}
