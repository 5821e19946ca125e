package overridecmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestLimitsImportReads(t *testing.T) {
	addr := machine.ClosedAddr(t)
	for _, c := range []struct{ text, want string }{
		{"", "no header row with column names: want a header row with some of policy, key"},
		{"key,teir\n", `unknown column "teir": did you mean "tier"?`},
		{"policy,key,tier" + strings.Repeat(",unused", 100_000) + "\n", "100003 columns, want at most 4096"},
		{"key,key\n", `column "key" appears twice`},
		{"policy,key,key3,rate\n", `column "key3" needs a column "key2"`},
		{"policy,key,key2,key2\n", `column "key2" appears twice`},
		{"key,tier\n", "no column policy"},
		{"policy,key,tier\napi,ann\n", "want one of"},
		{"policy,key,tier\napi,ann,gold,x\n", "4 values, want 3"},
		{"policy,key,tier\napi,\"ann,gold\n", "x.csv:2"},
		{"policy,key,tier,rate\napi,ann,gold,5/s\n", "want one of"},
		{"policy,key,tier,burst\napi,ann,gold,5\n", "burst needs a rate"},
		{"policy,key,remove,tier\napi,ann,true,gold\n", "remove cannot be combined"},
		{"policy,key,unlimited\napi,ann,perhaps\n", `unlimited is "perhaps"`},
		{"policy,key,limits\napi,ann,[{\n", "limits: "},
		{"policy,key,tier\napi, ,gold\n", "x.csv:2: key is empty"},
		{"policy,key,tier\napi,M\xfcller,gold\n", "x.csv:2: key is not UTF-8: save"},
		{"PK\x03\x04 and so on", "x.csv: this is a spreadsheet workbook: save it as CSV UTF-8"},
		{"policy,key,tier\napi,\"u1,gold\napi,u2,gold\napi,u3\",gold\n", "x.csv:2: key spans 3 lines: is a closing quote missing?"},
		{"policy,key,tier\napi,\"u1,gold\napi,u2,gold\n", "x.csv:2: extraneous or missing"},
		{"Customers of 2026\npolicy,key,tier\napi,ann,\n", "x.csv:3: want one of"},
	} {
		s := drossel.Run(t, c.text, "override", "import", "-", "--addr", addr)
		if s.Code != cli.ExitNo || !strings.Contains(strings.ReplaceAll(s.Stderr, "-:", "x.csv:"), c.want) {
			t.Errorf("%q: %+v, want %s", c.text, s, c.want)
		}
	}
	if s := drossel.Run(t, "policy,key,tier\napi,ann,gold\n", "override", "import", "-", "--addr", addr); s.Code != cli.ExitUnknown {
		t.Errorf("no node: %+v", s)
	}
	for _, args := range [][]string{{"--tier", "a", "--rate", "1/s"}, {}, {"--burst", "5"}, {"--unlimited", "--name", "x"}, {"--limits", "[{"}} {
		if s := drossel.Run(t, "", append([]string{"override", "set", "api", "ann", "--addr", addr}, args...)...); s.Code != cli.ExitNo {
			t.Errorf("%v: %+v", args, s)
		}
	}
}

func TestWholeCount(t *testing.T) {
	for cell, want := range map[string]string{
		"2000.0": "2000", "2000.00/month": "2000/month", "5.0 per minute": "5 per minute",
		"2.000": "2.000", "2.05/day": "2.05/day", "2.0k": "2.0k",
	} {
		if got := wholeCount(cell); got != want {
			t.Errorf("%s: got %s, want %s", cell, got, want)
		}
	}
}

// TestLimitsImportFiles: as people and spreadsheets write them, all say the same.
func TestLimitsImportFiles(t *testing.T) {
	want := map[string]string{
		"acme": `{"tier":"gold"}`, "Müller & Söhne, Köln": `{"unlimited":true}`, `a/b "c"`: `{"keep_others":true,"limits":[{"name":"in","rate":"5/s"}]}`,
	}
	const plain = "key,tier,unlimited,limits\nacme,gold,,\n\"Müller & Söhne, Köln\",,true,\n\"a/b \"\"c\"\"\",,,\"[{name: in,\n rate: 5/s}]\"\n"
	for what, text := range map[string]string{
		"plain":              plain,
		"marked as UTF-8":    "\ufeff" + plain,
		"marked, all quoted": "\ufeff" + strings.Replace(plain, "key,tier,unlimited,limits", `"key","tier","unlimited","limits"`, 1),
		"from Windows":       strings.ReplaceAll(plain, "\n", "\r\n"),
		"without an end":     strings.TrimSuffix(plain, "\n"),
		"empty lines":        strings.ReplaceAll(plain, "\nacme", "\n\n\nacme") + "\n\n",
		"spaces around":      strings.ReplaceAll(strings.ReplaceAll(plain, "acme,gold", " acme , gold "), "key,tier", "key , tier"),
		"semicolons":         "key;tier;unlimited;limits\nacme;gold;;\nMüller & Söhne, Köln;;true;\n\"a/b \"\"c\"\"\";;;[{name: in, rate: 5/s}]\n",
		"tabs":               "key\ttier\tunlimited\tlimits\nacme\tgold\t\t\nMüller & Söhne, Köln\t\ttrue\t\n\"a/b \"\"c\"\"\"\t\t\t[{name: in, rate: 5/s}]\n",
	} {
		got := map[string]string{}
		var mu sync.Mutex
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var in struct {
				Keys []struct {
					Parts  []string
					Limits json.RawMessage
				}
			}
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, k := range in.Keys {
				got[strings.Join(k.Parts, "|")] = string(k.Limits)
			}
			fmt.Fprintf(w, `{"results": [%s{}]}`, strings.Repeat(`{"kept": true},`, len(in.Keys)-1))
		}))
		s := drossel.Run(t, text, "override", "import", "-", "--policy", "api", "--addr", node.URL)
		node.Close()
		if s.Code != 0 || !strings.Contains(s.Stdout, "3 set, 0 refused") || !maps.Equal(got, want) {
			t.Errorf("%s: %+v and set %q, want %q", what, s, got, want)
		}
	}
}

// TestOnlyFlag checks that limits given as a map leave the key's other limits in place, unless --only is set.
func TestOnlyFlag(t *testing.T) {
	for _, c := range []struct {
		keep         bool
		limits, want string
	}{
		{true, "{in: 5/s}", `{"keep_others":true,"limits":{"in":"5/s"}}`},
		{false, "{in: 5/s}", `{"keep_others":false,"limits":{"in":"5/s"}}`},
		{true, "[{rate: 5/s}]", `{"keep_others":true,"limits":[{"rate":"5/s"}]}`},
		{false, "[{rate: 5/s}]", `{"limits":[{"rate":"5/s"}]}`},
	} {
		if got, err := (overrideSpec{limits: c.limits, keepOthers: c.keep}).encode(); err != nil || string(got) != c.want {
			t.Errorf("%s, others stay: %t: %s, %v, want %s", c.limits, c.keep, got, err, c.want)
		}
	}
}
