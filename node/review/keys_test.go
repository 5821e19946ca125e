package review_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node/review"
)

func TestOverrideOfManyKeys(t *testing.T) {
	for _, c := range []struct{ attribute, key, want string }{
		{"user", "*@spam.example", "is no pattern"},
		{"ip", "198.51.100.0/24", "not to a network"},
		{"ip", "2001:db8::/64", ""},
		{"route", "/files/*path", ""},
	} {
		set := setOf(t, fmt.Sprintf("{version: 1, policies: {a: {key: [%s], limits: [{rate: 5/s}], "+
			"overrides: {%q: {limits: [{rate: 9/s}]}}}}}", c.attribute, c.key))
		if err := review.File("f", set).Err(); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.key, err, c.want)
		}
	}
}
