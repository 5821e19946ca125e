package resp

import (
	"bytes"
	"context"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/door"
)

func TestFingerprint(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		same bool
	}{
		{"local a = 1\nreturn a", "\r\n\t local a=1\r\n\r\n  return a \n", true},
		{"f(a, b)[1]", "f (\n a,b ) [ 1 ]", true},
		{"a = 1 -- one\nb = 2", "a = 1   --  one \r  b = 2 --", true},
		{"a --[==[ x ]] \n ]==] b", "a b", true},
		{"a = '--' .. 1e-3", "a='--'..1e-3", true},
		{"a = 1 -- one\nb = 2", "a = 1 -- one b = 2", false},
		{"a --[ x\nb", "a --[ x b", false},
		{"a", "a --[[ never ends", false},
		{"f('a b')", "f('a  b')", false},
		{`f("a\" b")`, `f("a\"  b")`, false},
		{`f('-- a')`, `f('-- b')`, false},
		{"f[=[a]] b]=]", "f[=[a]]  b]=]", false},
		{"a[ [[b]] ]", "a[[[b]]]", false},
		{"return a", "returna", false},
		{"a == b", "a = = b", false},
		{"a .. b", "a . . b", false},
		{"a - -b", "a --b", false},
		{"1e-3", "1e - 3", false},
		{"1.5", "1 .5", false},
	} {
		if same := fingerprint([]byte(tt.a)) == fingerprint([]byte(tt.b)); same != tt.same {
			t.Errorf("%q and %q: the same is %v, want %v", tt.a, tt.b, same, tt.same)
		}
	}
}

func FuzzFingerprint(f *testing.F) {
	for _, seed := range []string{"a --[=[", `'\`, "[[", "1e+", "a -- b\r\nc"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if fingerprint([]byte(text)) != fingerprint([]byte(" -- a\r\n\t"+text)) {
			t.Errorf("a comment before %q changes its fingerprint", text)
		}
	})
}

func TestEveryServedScriptHasFingerprint(t *testing.T) {
	served := 0
	for _, s := range Scripts() {
		if s.run == nil {
			continue
		}
		if served++; s.fingerprint == "" || scriptsByID()[s.id()].SHA1 != s.SHA1 {
			t.Errorf("%s lacks a fingerprint, or shares its number", s.SHA1)
		} else if other := scriptsByFingerprint()[s.fingerprint]; other.Library != s.Library {
			t.Errorf("%s has the fingerprint of a script of %s", s.SHA1, other.Library)
		}
	}
	if len(fingerprints) != served {
		t.Errorf("%d fingerprints for %d scripts", len(fingerprints), served)
	}
}

var scriptDir = flag.String("scripts", "", "a directory with one script of a library in each file")

// TestScriptTexts prints the hashes of the scripts in -scripts, and checks that each is recognized
// after it has been reformatted.
func TestScriptTexts(t *testing.T) {
	if *scriptDir == "" {
		machine.Skip(t, "the Lua scripts of other libraries (optional)", "go test ./transport/resp -scripts DIRECTORY")
	}
	files, _ := filepath.Glob(filepath.Join(*scriptDir, "*"))
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%q: %q,", sha1Of(text), fingerprint(text))
		changed := append(bytes.ReplaceAll(text, []byte("\n"), []byte(" \r\n\t")), '\n')
		if fingerprint(changed) != fingerprints[sha1Of(text)] {
			t.Errorf("%s is not recognized", file)
		}
	}
}

// ownVariant returns a text that counts as a variant of rate-limit-redis's increment during a test.
func ownVariant(t *testing.T) string {
	key := fingerprint([]byte("return count(KEYS[1], 'a b')"))
	scriptsByFingerprint()[key] = scriptsBySHA1()["895b92e1712734e1b464999be23953485475357b"]
	t.Cleanup(func() { delete(scriptsByFingerprint(), key) })
	return "\r\n  return count( KEYS[1],'a b' )\r\n"
}

func (c *client) words(words ...string) string {
	c.write(encode(words...))
	return asJSON(c.read())
}

func TestVariantAtEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, text := cluster(t, 3, noPolicies), ownVariant(t)
		sha := sha1Of([]byte(text))
		first := connect(t, Config{Cells: nodes[0]})
		first.want("EVALSHA "+sha+" 1 k 1000; SCRIPT EXISTS "+sha, `{"error":"NOSCRIPT*} [0]`)
		if got := first.words("SCRIPT", "LOAD", text); got != asJSON(sha) {
			t.Errorf("SCRIPT LOAD returns %s, want the SHA1 of its text", got)
		}
		if all, _ := first.server.Refusals(); len(all) > 0 {
			t.Errorf("a served script is listed as refused: %v", all)
		}
		// New servers have empty caches, as after a restart.
		connect(t, Config{Cells: nodes[0]}).want("SELECT 3; EVALSHA "+sha+" 1 k 1000", ok+" [1,*]")
		connect(t, Config{Cells: nodes[1]}).want("MULTI; EVALSHA "+strings.ToUpper(sha)+" 1 k 1000; EXEC", "* [[1,*]]")
		connect(t, Config{Cells: nodes[2]}).want("SCRIPT EXISTS "+sha, "[1]")
		if got := first.words("EVAL", text+" ", "1", "k", "1000"); !strings.HasPrefix(got, "[2,") {
			t.Errorf("EVAL returns %s, want the second hit", got)
		}
		if got := first.words("EVAL", strings.Replace(text, "a b", "a  b", 1), "1", "k", "1000"); !strings.Contains(got, "unknown script") {
			t.Errorf("a script with another string returns %s", got)
		}
	})
}

type fullCells struct{ door.Cells }

func (fullCells) ApplyCells(_ context.Context, calls []cell.Call) { calls[0].Err = cell.NoRoom }

// If the variant cannot be stored, the client gets a hash that every node knows anyway.
func TestVariantWithoutStore(t *testing.T) {
	c := connect(t, Config{Cells: cluster(t, 1, noPolicies)[0], ScriptCells: fullCells{}})
	if got := c.words("SCRIPT", "LOAD", ownVariant(t)); got != `"895b92e1712734e1b464999be23953485475357b"` {
		t.Errorf("SCRIPT LOAD returns %s", got)
	}
}
