package unusual

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/internal/history/totals"
)

func TestFind(t *testing.T) {
	// days lists today first, and "-" for a day without usage.
	type customer struct{ unit, days, usual string }
	idle := func(days int) string { return strings.Repeat(" - ", days) }
	customers := map[string]customer{
		"leak":                 {"price", "400 10 12 9", "12"},
		"second day of a leak": {"price", "400 300 10 12 9 9 9 9", "12"},
		"small but not tiny":   {"price", "50 0.1 0.2 - 0.1", "0.2"},
		"many requests":        {"requests", "9000 100 100 100", "100"},
		"at the factor":        {"price", "60 10 12 9", ""},
		"new":                  {"price", "400 1 1", ""},
		"just launched":        {"price", "400 300 1 1", ""},
		"tiny":                 {"price", "4 0.01 0.01 0.01", ""},
		"few requests":         {"requests", "900 1 1 1", ""},
		"few tokens":           {"input_tokens", "90000 50 50 50", ""},
		"weekly job":           {"price", "400 1 1 1 1 1 1 390 1 1 1 1 1 1 410", ""},
		"prices are new":       {"price", "400 0 0 0", ""},
		"refunds":              {"price", "400 -1 -2 -3", ""},
		"back after weeks":     {"price", "400 - - - - - - - - - - - - - - 1 1 1", "1"},
		"once, a year ago":     {"price", "400" + idle(365) + "2", "2"},
		"weekly user":          {"price", "400" + strings.Repeat(idle(6)+"3", 3), "3"},
		"monthly job":          {"price", "400" + strings.Repeat(idle(29)+"390", 3), ""},
		"idle, second day":     {"price", "400 300" + idle(21) + "1 1 1 1 1 1", "1"},
		"large long ago":       {"price", "400" + idle(21) + strings.Repeat("1 ", 14) + "400 400", "1"},
	}
	today := time.Date(2027, 3, 2, 0, 0, 0, 0, time.UTC)
	scans := 0
	read := func(from, until time.Time, subject string) (totals.Sums, error) {
		if subject == "" {
			scans++
		}
		sums := make(totals.Sums)
		for name, c := range customers {
			for ago, amount := range strings.Fields(c.days) {
				day := today.AddDate(0, 0, -ago)
				if amount == "-" || day.Before(from) || !day.Before(until) || (subject != "" && subject != name) {
					continue
				}
				if err := sums.Of(totals.Group{Day: totals.Day(day), Subject: name}).Add(c.unit, amount); err != nil {
					return nil, err
				}
			}
		}
		return sums, nil
	}
	for _, crowd := range []struct {
		days  string
		scans int
	}{{"1", 1}, {"20 20 20 20", 3}, {"20", 1 + BaselineDays}} {
		for i := range 100 {
			customers[fmt.Sprint(i)] = customer{"price", crowd.days, ""}
		}
		scans = 0
		rows, err := Find(read, read, today, "")
		if err != nil || scans != crowd.scans {
			t.Errorf("beside %q: %d scans, want %d; %v", crowd.days, scans, crowd.scans, err)
		}
		got := make(map[string]string)
		for _, row := range rows {
			got[row.Subject] = row.Usual[customers[row.Subject].unit]
		}
		for name, c := range customers {
			if got[name] != c.usual {
				t.Errorf("%s, beside %q: got usual %q, want %q", name, crowd.days, got[name], c.usual)
			}
		}
	}

	customers["very large"] = customer{"price", "9000" + idle(21) + "1 1 1", "1"}
	lookups := 0
	rows, err := Find(read, func(from, until time.Time, subject string) (totals.Sums, error) {
		lookups++
		if lookups > 1 {
			return nil, ErrOutOfTime
		}
		return read(from, until, subject)
	}, today, "")
	if !errors.Is(err, ErrOutOfTime) || len(rows) != 5 || rows[0].Subject != "very large" {
		t.Errorf("with time for one lookup: %v, %v; want the largest idle customer and the four active ones", rows, err)
	}
}
