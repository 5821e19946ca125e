package policy

import (
	"fmt"
	"strings"
	"time"
)

// expiryLayouts are RFC 3339 and the variations that databases and spreadsheets write. ParseExpiry
// replaces the T by a space and slashes by hyphens first.
var expiryLayouts = func() (all []string) {
	for _, clock := range []string{" 15:4:5", " 15:4"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"} {
			all = append(all, "2006-1-2"+clock+zone)
		}
	}
	return append(all, "2006-1-2")
}()

// ParseExpiry parses the time at which an override, an API key or a breaker change ends. It reads
// RFC 3339, also with a space for the T or without seconds, and a plain date, which means the start
// of that day. A time without an offset is in UTC. Dates that do not start with the year are
// ambiguous, and are refused. The result is in UTC, with a resolution of a microsecond.
func ParseExpiry(text string) (time.Time, error) {
	plain := strings.TrimSuffix(strings.ToUpper(strings.TrimSpace(text)), " UTC")
	plain = strings.NewReplacer("T", " ", "/", "-").Replace(plain)
	for _, layout := range expiryLayouts {
		// Year 1 is the zero time, which means no expiry.
		if t, err := time.Parse(layout, plain); err == nil && t.Unix() >= 0 && t.UTC().Year() <= maxExpiryYear {
			return t.UTC().Truncate(time.Microsecond), nil
		}
	}
	return time.Time{}, fmt.Errorf("cannot read %.40q as a time: want a date from 1970 on with the year first, "+
		"such as 2030-01-31 or 2030-01-31T18:00:00Z", text)
}

// maxExpiryYear is the last year that RFC 3339 can express.
const maxExpiryYear = 9999
