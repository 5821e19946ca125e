package accesscmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestReadNetworks(t *testing.T) {
	const want = "[192.0.2.0/24 2001:db8::7/128]"
	for name, text := range map[string]string{
		"FireHOL":       "#\n# a netset\n#\n192.0.2.0/24\n2001:db8::7\n",
		"IPsum":         "# IP\tnumber of lists\n192.0.2.0/24\t11\n2001:db8::7\t2",
		"Spamhaus":      "; a list\n192.0.2.0/24 ; SBL1\n2001:db8::7/128;SBL2\n",
		"Spamhaus JSON": `{"cidr":"192.0.2.0/24","sblid":"SBL1"}` + "\n" + `{"cidr":"2001:db8::7/128","rir":null}` + "\n" + `{"type":"metadata","records":2}`,
		"CSV":           "# exported\n\"IP Address\",reason\n192.0.2.0/24,scraper\n2001:db8::7,\n",
		"semicolons":    "network;note\n192.0.2.0/24;scraper;3\n2001:db8::7 ; seen with 2001:db8::8\n",
		"one column":    "src_ip\n192.0.2.0/24\n2001:db8::7\n",
		"Windows":       "\ufeff 192.0.2.0/24 # like 192.0.2.1\r\n\r\n\"2001:db8::7\",scraper\r\n",
	} {
		if got, err := readNetworks(strings.NewReader(text)); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for text, want := range map[string]string{
		"":                                     "no network",
		"# nothing\n":                          "no network",
		"<html>429</html>":                     "line 1",
		"192.0.2.7\n198.51.":                   "line 2",
		"192.0.2.7 - 192.0.2.9":                "line 1",
		"192.0.2.0 255.255.255.0":              "line 1",
		"192.0.2.7;192.0.2.9":                  "line 1",
		`"192.0.2.7"; "192.0.2.9";DE`:          "line 1",
		"192.0.2.0;255.255.255.0":              "line 1",
		"start_ip,count\n192.0.2.0,256":        "line 1",
		"ip,reason\n":                          "no network",
		"192.0.2.7\nip,reason":                 "line 2",
		"Forbidden\n192.0.2.7":                 "line 1",
		"192.0.2.0 /24":                        "line 1",
		"0.0.0.0 ads.example":                  "line 1",
		`{"asn":64500}`:                        "line 1",
		"192.0.2.7\n" + `{"cidr":"192.0.2.0/2`: "line 2",
	} {
		if _, err := readNetworks(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzParseListLine(f *testing.F) {
	f.Add("192.0.2.0/24 ; SBL1")
	f.Add(`{"cidr":"2001:db8::/32"}`)
	f.Fuzz(func(t *testing.T, line string) {
		if network, ok := parseListLine(line); ok && network.IsValid() {
			if again, _ := parseListLine(network.String()); again != network {
				t.Errorf("%q is %v, and then %v", line, network, again)
			}
		}
	})
}
