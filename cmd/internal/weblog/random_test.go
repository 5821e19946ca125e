package weblog

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

// writers write a request as a server does whose log has all of its fields. JSON and W3C's format have names for them.
var writers = map[string]func(e *Entry) string{
	"combined": func(e *Entry) string { return e.IP + " - - " + tail(e) },
	"vhost":    func(e *Entry) string { return e.Host + " " + e.IP + " - - " + tail(e) },
	"main":     func(e *Entry) string { return "10.0.0.1 - - " + tail(e) + ` "192.0.2.200, ` + e.IP + `, 10.0.0.9"` },
	"JSON": func(e *Entry) string {
		text, _ := json.Marshal(map[string]any{
			"ts": e.At.UnixNano(), "remote_addr": e.IP, "host": e.Host, "request": requestLine(e), "status": e.Status, "size": e.Bytes,
			"referer": e.Referer, "user_agent": e.Agent, "upstream": map[string]any{"status": 1, "remote_addr": "10.0.0.1"},
		})
		return string(text)
	},
	"ALB": func(e *Entry) string {
		return fmt.Sprintf(`http %s app/x %s:4711 10.0.0.1:80 0.1 0.2 0.3 %d 200 7 %d "%s" "%s" - -`, e.At.Format(time.RFC3339Nano), e.IP,
			e.Status, e.Bytes, escape(requestLine(e)), escape(e.Agent))
	},
	"HAProxy": func(e *Entry) string {
		return fmt.Sprintf(`%s:4711 [%s] in out/s1 0/0/0/1/1 %d %d - - ---- 1/1/1/1/0 0/0 "%s"`, e.IP, e.At.Format("02/Jan/2006:15:04:05.000"),
			e.Status, e.Bytes, requestLine(e))
	},
}

func requestLine(e *Entry) string {
	query := ""
	if e.Query != "" {
		query = "?" + e.Query
	}
	return e.Method + " " + e.Path + query + " " + e.Proto
}

func tail(e *Entry) string {
	return fmt.Sprintf(`[%s] "%s" %d %d "%s" "%s"`, e.At.Format(stampLayout), escape(requestLine(e)), e.Status, e.Bytes, escape(e.Referer), escape(e.Agent))
}

func randomEntry(random *rand.Rand) Entry {
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	text := func() string {
		var b strings.Builder
		for range random.IntN(12) {
			b.WriteString(one(`"`, `\`, " ", `" "`, "] [", "ä", "203.0.113.99", "-", ",", " - - [01/Jan/2026:00:00:00 +0000]", "x", "%20", "{", "\t", "\x1b[31m"))
		}
		if b.String() == "-" { // which is how servers write nothing
			return ""
		}
		return b.String()
	}
	ip := netip.AddrFrom4([4]byte{203, 0, 113, byte(random.IntN(99))}).String()
	if random.IntN(2) == 0 {
		ip = fmt.Sprintf("2001:db8::%x", 1+random.IntN(1000))
	}
	return Entry{
		At: time.Unix(1.7e9+random.Int64N(1e8), 0).UTC(), IP: ip, Method: one("GET", "POST", "M-SEARCH"),
		Path: "/" + one("", "a", "%22", "a:b", "a[1]", "a|b"), Query: one("", "b=c", "b=[d]&e=?"), Proto: one("HTTP/1.1", "HTTP/2.0"),
		Host: one("shop.example:443", "shop.example"), Status: 100 + random.IntN(500), Bytes: random.Int64N(1e12), Referer: text(), Agent: text(),
	}
}

// TestRandomRequests writes random requests in random formats behind random prefixes into one log, and reads them again.
func TestRandomRequests(t *testing.T) {
	formatNames, prefixNames := slices.Sorted(maps.Keys(writers)), slices.Sorted(maps.Keys(behind))
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 9))
		r := newDetector(formats)
		for range 30 {
			format, want := formatNames[random.IntN(len(formatNames))], randomEntry(random)
			line := writers[format](&want)
			prefix := ""
			if random.IntN(2) == 0 {
				prefix = prefixNames[random.IntN(len(prefixNames))]
				line = behind[prefix](line)
			}
			var s record
			err := r.read(line, &s)
			s.setClient(clientRule{mode: Auto})
			switch format { // what these formats don't have
			case "combined", "main":
				want.Host = ""
			case "ALB":
				want.Host, want.Referer = "", ""
			case "HAProxy":
				want.Host, want.Referer, want.Agent = "", "", ""
			}
			if diff := cmp.Diff(want, s.Entry); err != nil || diff != "" {
				t.Fatalf("seed %d, %s behind %q: %v\n%s\n(-want +got):\n%s", seed, format, prefix, err, line, diff)
			}
		}
	}
}

// FuzzLine: no line, in any format, panics or gives an entry that can't be.
func FuzzLine(f *testing.F) {
	for _, test := range samples() {
		f.Add(test.headings+"\n"+test.line, "")
		f.Add(behind["docker's file"](test.line), "")
	}
	f.Add(`203.0.113.7 - 1798099200 "x" 200`, `$remote_addr - $msec "$request" $status`)
	f.Add(`203.0.113.7 [24/Dec/2026:08:00:00 +0000] a?b`, `%a %t %U%q`)
	f.Add(`[2026-12-24T08:00:00.123Z] "GET / HTTP/1.1" 200 - 1 -2 3 2 "203.0.113.7" "curl/8" "9b1d" "shop.example" "10.1.0.9:80"`, "")
	f.Add(`203.0.113.7 1798099200 /a -20 -7`, `$remote_addr $msec $uri $status $body_bytes_sent`)
	f.Fuzz(func(t *testing.T, lines, custom string) {
		which := formats
		if isFormatString(custom) {
			var err error
			if which, err = formatsFor(custom); err != nil {
				return
			}
		}
		r := newDetector(which)
		read := int64(0)
		for line := range strings.SplitSeq(lines, "\n") {
			var s record
			if r.read(line, &s) != nil {
				continue
			}
			read++
			s.setClient(clientRule{mode: Auto})
			if s.At.Location() != time.UTC || s.At.UnixNano() < 0 || s.Status < 0 || s.Status > 999 || s.Bytes < 0 || strings.Contains(s.Path, "?") {
				t.Errorf("%q is read as %+v", line, s.Entry)
			}
			if shown := Printable(s.Agent, 80); utf8.RuneCountInString(shown) > 80 || strings.ContainsAny(shown, "\x1b\r\n\t") {
				t.Errorf("Printable(%q) = %q", s.Agent, shown)
			}
		}
		for _, u := range r.counts {
			read -= u.lines
		}
		if read != 0 {
			t.Errorf("%d more lines are read than their formats count", read)
		}
	})
}
