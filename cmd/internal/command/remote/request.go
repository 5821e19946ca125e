package remote

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// ParseAttributes parses the NAME=VALUE values of --attr. The last value for a name wins. It returns
// nil if there are none.
func ParseAttributes(flags []string) (map[string]string, error) {
	var byName map[string]string
	for _, a := range flags {
		name, value, ok := strings.Cut(a, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--attr is %q, want name=value", a)
		}
		if byName == nil {
			byName = make(map[string]string)
		}
		byName[name] = value
	}
	return byName, nil
}

// ParseAmounts parses the values of a flag with amounts: UNIT=COUNT, or a COUNT of requests. It
// returns nil if there are none.
func ParseAmounts(flag string, values []string) (map[string]int64, error) {
	var byUnit map[string]int64
	for _, v := range values {
		unit, count, found := strings.Cut(v, "=")
		if !found {
			unit, count = policy.Requests, v
		}
		n, err := strconv.ParseInt(count, 10, 64)
		if unit == "" || err != nil {
			return nil, fmt.Errorf("--%s has %q, want unit=count, such as output_tokens=90", flag, v)
		}
		if byUnit == nil {
			byUnit = make(map[string]int64)
		}
		byUnit[unit] = n
	}
	return byUnit, nil
}
