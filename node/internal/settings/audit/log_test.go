package audit

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/transport/access"
)

// disk is a Store that may be full.
type disk struct {
	full   bool
	byKind map[string][]Record
}

func (d *disk) KeepAudit(kind string, records []Record, _ time.Time, limit int) error {
	if d.full {
		return errors.New("no space left")
	}
	d.byKind[kind] = append(d.byKind[kind], records...)
	d.byKind[kind] = d.byKind[kind][max(0, len(d.byKind[kind])-limit):]
	return nil
}

func (d *disk) Audit(kind string, after time.Time, most int) (some []Record, err error) {
	for _, r := range d.byKind[kind] {
		if r.Time.After(after) && len(some) < most {
			some = append(some, r)
		}
	}
	return some, nil
}

func (d *disk) ReplaceAudit(kind string, records []Record) error {
	for _, r := range records {
		for i := range d.byKind[kind] {
			if d.byKind[kind][i].Time.Equal(r.Time) {
				d.byKind[kind][i] = r
			}
		}
	}
	return nil
}

func names(t *testing.T, l *Log, after time.Time, most int) (all string) {
	t.Helper()
	records, err := l.Read(after, most)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range records {
		all += r.Name + " "
	}
	return strings.TrimSpace(all)
}

// TestFullDisk: what can't be written is shown all the same, said once in the log, and written as soon as there is room.
func TestFullDisk(t *testing.T) {
	var log strings.Builder
	d := &disk{byKind: map[string][]Record{}}
	l := New(Config{Name: "n1", Logger: slog.New(slog.NewTextHandler(&log, nil)), Store: d, Keep: time.Hour})
	l.Add(access.Who{}, Record{Action: TokenNew, Name: "a"})
	d.full = true
	l.Add(access.Who{}, Record{Action: TokenNew, Name: "b"})
	l.Add(access.Who{}, Record{Action: TokenNew, Name: "c"})
	if got := names(t, l, time.Time{}, 10); got != "a b c" || strings.Count(log.String(), "level=ERROR") != 1 {
		t.Errorf("%s, and the log says\n%s", got, log.String())
	}
	d.full = false
	l.Add(access.Who{}, Record{Action: TokenNew, Name: "d"})
	if got := names(t, l, time.Time{}, 10); got != "a b c d" || len(d.byKind[kindOther]) != 4 {
		t.Errorf("%s, %d on disk", got, len(d.byKind[kindOther]))
	}
}

// TestBounds: records end with their time, an import pushes out nothing but limits, and pages lose nothing.
func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Config{Name: "n1", Logger: slog.New(slog.DiscardHandler), Keep: time.Hour})
		l.Add(access.Who{}, Record{Action: PolicyApply, Name: "old"})
		time.Sleep(45 * time.Minute)
		l.Add(access.Who{Token: "ops", Address: "192.0.2.1:9"}, Record{Action: PolicyApply, Name: "new"})
		for i := range maxInMemory + 5 {
			l.Add(access.Who{}, Record{Action: LimitsSet, Name: fmt.Sprint(i)})
		}
		if got := names(t, l, time.Time{}, 4); got != "old new limits 5" {
			t.Errorf("%q", got)
		}
		seen, after := 0, time.Time{}
		for {
			some, err := l.Read(after, 999)
			if err != nil {
				t.Fatal(err)
			}
			if seen += len(some); len(some) < 999 {
				break
			}
			after = some[len(some)-1].Time
		}
		if seen != maxInMemory+3 { // with the gap
			t.Errorf("%d records page by page, want %d", seen, maxInMemory+3)
		}
		time.Sleep(30 * time.Minute)
		if got := names(t, l, time.Time{}, 1); got != "new" {
			t.Errorf("%q after its time", got)
		}
	})
}

func TestImportKeepsEarlierRecords(t *testing.T) {
	const imported = 101_000
	for _, full := range []bool{false, true} {
		d := &disk{full: full, byKind: map[string][]Record{}}
		l := New(Config{Name: "n1", Logger: slog.New(slog.DiscardHandler), Store: d, Keep: time.Hour})
		l.Add(access.Who{}, Record{Action: LimitsSet, Name: "earlier"})
		for range imported / 1000 {
			l.Add(access.Who{}, slices.Repeat([]Record{{Action: APIKeySet}}, 1000)...)
		}
		d.full = false
		l.Add(access.Who{}, Record{Action: LimitsSet})
		stored := d.byKind[kindLimits]
		accounted := len(stored)
		if last := stored[len(stored)-1]; full && last.Action == Gap {
			var dropped int
			fmt.Sscan(last.Detail, &dropped)
			accounted += dropped - 1
		}
		if stored[0].Name != "earlier" || accounted != imported+2 || len(l.Drain()) > 0 {
			t.Errorf("full disk %v: %d records are stored or reported, and the first is %+v", full, accounted, stored[0])
		}
	}
}

func TestWithoutNoOps(t *testing.T) {
	records := make([]Record, bulkSize)
	unchanged := slices.Repeat([]bool{true}, bulkSize)
	records[7].Name, unchanged[7] = "changed", false
	if got := WithoutNoOps(records, unchanged); len(got) != 2 || got[0].Name != "changed" || got[1].After != "99 unchanged" {
		t.Errorf("an import: %+v", got)
	}
	if got := WithoutNoOps(records[1:], unchanged[1:]); len(got) != bulkSize-1 {
		t.Errorf("%d records of a smaller request, want all", len(got))
	}
}
