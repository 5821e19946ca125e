package weblog_test

import (
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

func TestTrustedNetworks(t *testing.T) {
	cdn := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("198.51.100.0/24")}
	for _, c := range []struct {
		peer, header string
		trusted      []netip.Prefix
		want         string
		chained      int64
	}{
		{"10.0.0.4", "203.0.113.5, 198.51.100.9", nil, "198.51.100.9", 1},
		{"10.0.0.4", "203.0.113.5, 198.51.100.9", cdn, "203.0.113.5", 0},
		{"10.0.0.4", "unknown, 203.0.113.5:4711,198.51.100.9", cdn, "203.0.113.5", 1},
		{"198.51.100.9", "203.0.113.5", cdn, "203.0.113.5", 0},
		{"192.168.0.1", "203.0.113.5", cdn, "192.168.0.1", 0},
		{"[httpd] 203.0.113.5,10.0.0.1", "-", nil, "203.0.113.5", 0},
		{"203.0.113.5,198.51.100.9", "-", cdn, "203.0.113.5", 0},
	} {
		log := c.peer + ` - - [04/Mar/2026:10:00:01 +0000] "GET /a HTTP/1.1" 200 3 "-" "x" "` + c.header + `"`
		entries, sum := readAll(t, []string{"-"}, log, weblog.Options{TrustedNetworks: c.trusted})
		if len(entries) != 1 || entries[0].IP != c.want || sum.Chained != c.chained {
			t.Errorf("%+v: got %+v, %+v", c, entries, sum)
		}
	}
}

func TestKong(t *testing.T) {
	for consumer, want := range map[string]string{
		`{"id":"7f","custom_id":"c1","username":"ann"}`: "ann", `{"id":"7f","custom_id":"c1"}`: "c1", `{"id":"7f"}`: "7f",
	} {
		entries, _ := read(t, `{"client_ip":"203.0.113.5","started_at":1772618401000,"consumer":`+consumer+
			`,"service":{"host":"backend"},"request":{"method":"GET","uri":"/a","headers":{"host":"a.example"}},`+
			`"response":{"status":200}}`)
		if len(entries) != 1 || entries[0].User != want || entries[0].Host != "a.example" {
			t.Errorf("%s: got %+v", consumer, entries)
		}
	}
}

// Every request is either read or reported as skipped.
func TestNothingIsDroppedSilently(t *testing.T) {
	const (
		text   = `203.0.113.5 - - [04/Mar/2026:10:00:01 +0000] "GET /a HTTP/1.1" 200 3 "-" "x" 0.003`
		object = `{"ts":1772618401,"ip":"203.0.113.5","uri":"/a","tags":[{"a":1},{"a":2}]}`
		failed = `{"logger":"http.log.error","ts":1772618401,"request":{"uri":"/a"},"status":502}` + "\n"
		w3c    = "2026-03-04 10:00:01 203.0.113.5 GET /a"
	)
	for name, c := range map[string]struct {
		log           string
		read, skipped int64
	}{
		"CR":                  {text + "\r" + text + "\r", 2, 0},
		"one object":          {object, 1, 0},
		"adjacent objects":    {object + object + " " + object + "," + object, 4, 0},
		"objects in a prefix": {"web-1  | " + object + object, 2, 0},
		"lines in envelope":   {`{"log":` + strconv.Quote(text+"\n"+text+"\n") + `}`, 2, 0},
		"adjacent envelopes":  {strings.Repeat(`{"log":`+strconv.Quote(text+"\n")+`}`, 2), 2, 0},
		"joined lines":        {text + text, 0, 1},
		"joined W3C lines":    {"#Fields: date time c-ip cs-method cs-uri-stem\n" + w3c + w3c + "\n" + w3c, 1, 1},
		"only errors":         {failed + failed, 0, 2},
		"errors and requests": {failed + object, 1, 0},
	} {
		if _, sum := read(t, c.log); sum.Entries != c.read || sum.Skipped != c.skipped {
			t.Errorf("%s: got %+v, want %d read and %d skipped", name, sum, c.read, c.skipped)
		}
	}
}
