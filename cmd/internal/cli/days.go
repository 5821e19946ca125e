package cli

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// Days is a flag value for a long duration. It accepts whole days, such as 90d, and what
// time.ParseDuration does.
type Days time.Duration

// Set implements pflag.Value.
func (d *Days) Set(text string) error {
	span, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		span = time.Duration(days) * 24 * time.Hour
	}
	if err != nil {
		return errors.New("want days or hours, such as 90d or 36h")
	}
	*d = Days(span)
	return nil
}

// String implements pflag.Value.
func (d *Days) String() string { return time.Duration(*d).String() }

// Type implements pflag.Value.
func (*Days) Type() string { return "duration" }
