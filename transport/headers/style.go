package headers

import (
	"errors"
	"fmt"
	"slices"
)

// A Style is a convention for reporting limits in HTTP headers. Every style except None also sets
// "X-RateLimit-Shadow: denied" if a limit in shadow mode would have denied the request. The zero
// Style is None.
type Style uint8

const (
	// None sets no headers.
	None Style = iota
	// Draft11 is draft-ietf-httpapi-ratelimit-headers-11, and lists every limit that applied. w is
	// the window, or for a token bucket the time to refill from empty. t is the time until more
	// quota is available, which after a denial equals Retry-After. qu is the unit, if it is not
	// requests.
	//
	//	RateLimit-Policy: "burst";q=100;w=60
	//	RateLimit: "burst";r=50;t=30
	Draft11
	// XRateLimit is X-RateLimit-Limit, -Remaining and -Reset. Reset is the time until the limit is
	// full again, in seconds rounded up, and never a timestamp. It is absent if the limit never
	// refills.
	XRateLimit
	// Draft07 is draft-ietf-httpapi-ratelimit-headers-07. RateLimit reports the deciding limit.
	// Because the draft requires a reset, it is omitted after a denial by a limit that never
	// refills. RateLimit-Policy lists the limits that have a window, with one item per distinct
	// number.
	//
	//	RateLimit: limit=100, remaining=50, reset=30
	//	RateLimit-Policy: 100;w=60
	Draft07
	// Draft06 is draft-ietf-httpapi-ratelimit-headers-06: RateLimit-Limit, -Remaining and -Reset,
	// and RateLimit-Policy as in Draft07.
	Draft06
	// GitHub is the style of api.github.com: X-RateLimit-Limit, -Remaining, -Used, -Resource (the
	// limit's name) and -Reset (a Unix timestamp in seconds).
	GitHub
	// EnvoyDraft03 matches Envoy's own filter with DRAFT_VERSION_03: X-RateLimit-Limit, in which
	// the limits that have a window follow the number, -Remaining, and -Reset in seconds from now.
	//
	//	X-RateLimit-Limit: 100, 100;w=60;name="burst"
	EnvoyDraft03
	// OpenAI is the style of api.openai.com, which its SDKs use to back off. It sets
	// X-RateLimit-Limit-Requests, -Remaining-Requests and -Reset-Requests for a request limit, and
	// the same with -Tokens for a limit in another unit. Resets look like "6m0s" or "120ms". A
	// denial adds Retry-After-Ms, and "X-Should-Retry: false" if the wait exceeds a minute or
	// cannot help.
	OpenAI
	// Draft12 is draft-ietf-httpapi-ratelimit-headers-12, which is Draft11 with other parameter
	// names: a is the available quota, and w the time within which no more than that can be used.
	//
	//	RateLimit-Policy: "burst";q=100;w=60
	//	RateLimit: "burst";a=50;w=30
	Draft12
)

var styleNames = []string{
	"none", "draft-11", "x-ratelimit", "draft-07", "draft-06", "github", "envoy-draft-03", "openai", "draft-12",
}

// String returns the style's name as used in configuration, or "unknown" for an undefined value.
func (s Style) String() string {
	if int(s) < len(styleNames) {
		return styleNames[s]
	}
	return "unknown"
}

// Default returns the default styles, Draft11 and XRateLimit.
func Default() []Style { return []Style{Draft11, XRateLimit} }

// ErrStyle is wrapped by errors about unknown or conflicting styles.
var ErrStyle = errors.New("header style")

// ParseStyles returns the styles with the given names. Without names it returns an empty non-nil
// slice, because nil selects Default in options. The error lists all invalid names and wraps
// ErrStyle.
func ParseStyles(names []string) (chosen []Style, err error) {
	chosen = []Style{}
	for _, name := range names {
		i := slices.Index(styleNames, name)
		if i < 0 {
			err = errors.Join(err, fmt.Errorf("%w %q is unknown: want some of %q", ErrStyle, name, styleNames))
			continue
		}
		chosen = append(chosen, Style(i))
	}
	if err != nil {
		return nil, err
	}
	return chosen, Validate(chosen)
}

// exclusiveFields lists the headers, or groups of headers, that a style cannot share with another.
var exclusiveFields = map[Style][]string{
	Draft12:      {"RateLimit", "RateLimit-Policy"},
	Draft11:      {"RateLimit", "RateLimit-Policy"},
	Draft07:      {"RateLimit", "RateLimit-Policy"},
	Draft06:      {"RateLimit-Policy"},
	XRateLimit:   {"X-RateLimit-Limit"},
	GitHub:       {"X-RateLimit-Limit"},
	EnvoyDraft03: {"X-RateLimit-Limit"},
}

// Validate returns an error that wraps ErrStyle if a style is unknown or repeated, or if two styles
// write the same header in different ways.
func Validate(chosen []Style) (err error) {
	for i, s := range chosen {
		if int(s) >= len(styleNames) {
			err = errors.Join(err, fmt.Errorf("%w %d is unknown", ErrStyle, s))
		}
		for _, before := range chosen[:i] {
			switch field := firstCommon(exclusiveFields[s], exclusiveFields[before]); {
			case s == before:
				err = errors.Join(err, fmt.Errorf("%w %v is listed twice", ErrStyle, s))
			case field != "":
				err = errors.Join(err, fmt.Errorf("%ws %v and %v both set %s: remove one",
					ErrStyle, before, s, field))
			}
		}
	}
	return err
}

func firstCommon(a, b []string) string {
	for _, x := range a {
		if slices.Contains(b, x) {
			return x
		}
	}
	return ""
}
