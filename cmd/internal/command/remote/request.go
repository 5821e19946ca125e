package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// attributesOf parses the NAME=VALUE values of --attr. The last value for a name wins. It returns
// nil if there are none.
func attributesOf(flags []string) (map[string]string, error) {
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

// amountsOf parses the values of a flag with amounts: UNIT=COUNT, or a COUNT of requests. It
// returns nil if there are none.
func amountsOf(flag string, values []string) (map[string]int64, error) {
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

// limitOf returns the inline limit that --limit and --burst describe, or nil.
func limitOf(rate, burst string) (map[string]any, error) {
	switch {
	case rate == "" && burst != "":
		return nil, errors.New("--burst needs --limit")
	case rate == "":
		return nil, nil
	case burst == "":
		return map[string]any{"rate": rate}, nil
	}
	n, err := policy.ParseCount(burst)
	if err != nil {
		return nil, fmt.Errorf("--burst: %w", err)
	}
	return map[string]any{"rate": rate, "burst": n}, nil
}
