package resp

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Script is a Lua script that a limiter library sends.
type Script struct {
	SHA1     string `json:"sha1"`
	Library  string `json:"library"`
	Versions string `json:"versions"`
	// Refused says why the door does not serve it. It is empty if it does.
	Refused string `json:"refused,omitempty"`
	// Differs says in what the door answers otherwise than Redis. It is empty if it does not.
	Differs string `json:"differs,omitempty"`

	fingerprint string
	run         runner
}

// runner does what a script does.
type runner func(s *session, keys [][]byte, a *args)

// withKeys runs a script that has so many keys as an operation on one of them.
func withKeys(n, which int, read operation) runner {
	return func(s *session, keys [][]byte, a *args) {
		if len(keys) != n {
			a.failf("%d keys, want %d", len(keys), n)
			return
		}
		a.key = keys[which]
		op, reply := read(a)
		s.ask(op, step{one: reply}, a.key)
	}
}

func withKey(read operation) runner { return withKeys(1, 0, read) }

// Scripts returns all scripts that the door knows, library by library.
func Scripts() (all []Script) {
	for _, l := range libraries {
		for _, v := range l.scripts {
			all = append(all, Script{v.sha1, l.name, v.versions, l.refused, l.differs, fingerprints[v.sha1], v.run})
		}
	}
	return all
}

var scriptsBySHA1 = sync.OnceValue(func() map[string]*Script {
	all := make(map[string]*Script)
	for _, s := range Scripts() {
		all[s.SHA1], all[strings.ToUpper(s.SHA1)] = &s, &s
	}
	return all
})

var (
	scriptsByFingerprint = indexScripts(func(s *Script) string { return s.fingerprint })
	scriptsByNumber      = indexScripts((*Script).number)
)

// indexScripts returns a function that returns the served scripts by a key.
func indexScripts[K comparable](key func(*Script) K) func() map[K]*Script {
	return sync.OnceValue(func() map[K]*Script {
		all := make(map[K]*Script)
		for _, s := range Scripts() {
			if s.run != nil {
				all[key(&s)] = &s
			}
		}
		return all
	})
}

func sha1Of(text []byte) string {
	sum := sha1.Sum(text)
	return hex.EncodeToString(sum[:])
}

// served returns script, or replies why it is not served. If it is nil, the error has the given
// code and names sha.
func (s *session) served(script *Script, sha []byte, code string) *Script {
	switch {
	case script == nil:
		s.noteRefusal("script", strings.ToLower(printable(sha)), "it is unknown")
		var known []string
		for _, l := range libraries {
			if l.refused == "" && !slices.Contains(known, l.name) {
				known = append(known, l.name)
			}
		}
		s.fail(coded(fmt.Sprintf("%s unknown script %s: this is Drossel, which runs no Lua, and knows the scripts of %s; drossel redis scripts lists their versions",
			code, printable(sha), strings.Join(known, ", "))))
	case script.run == nil:
		s.noteRefusal("script", script.SHA1, "scripts of "+script.Library+" are not served")
		s.fail(fmt.Errorf("script %s is of %s %s, which Drossel does not serve: %s", script.SHA1, script.Library, script.Versions, script.Refused))
	default:
		return script
	}
	return nil
}

func (s *session) eval(a *args) {
	script, sha := s.scriptOfText(a.next())
	s.runScript(s.served(script, []byte(sha), "ERR"), a)
}

func (s *session) evalSHA(a *args) {
	sha := a.next()
	s.runScript(s.served(s.scriptOfHash(sha), sha, "NOSCRIPT"), a)
}

func (s *session) runScript(script *Script, a *args) {
	if script == nil {
		return
	}
	n := a.intIn(0, int64(len(a.rest)-1))
	keys := a.rest[:n]
	a.rest = a.rest[n:]
	if script.run(s, keys, a); a.err != nil {
		a.err = fmt.Errorf("script of %s: %w", script.Library, a.err)
	}
}

func (s *session) script(a *args) {
	switch word := a.word(); word {
	case "LOAD":
		if script, sha := s.scriptOfText(a.next()); s.served(script, []byte(sha), "ERR") != nil {
			s.say(func(w *writer) { w.text(sha) })
		}
	case "EXISTS":
		var served []bool
		for i, sha := range a.rest {
			script := s.cached(sha)
			if i < maxPending { // each may cost a call to another node
				script = s.scriptOfHash(sha)
			}
			served = append(served, script != nil && script.run != nil)
		}
		s.say(func(w *writer) {
			w.array(len(served))
			for _, is := range served {
				w.bit(is)
			}
		})
	default:
		a.unknownWord(word, "LOAD and EXISTS")
	}
}

// resetAll deletes the keys with a prefix, for Python's limits.
func resetAll(s *session, keys [][]byte, a *args) {
	if len(keys) != 1 || s.queued != nil {
		a.failf("want one pattern, and no transaction")
		return
	}
	prefix, ok := strings.CutSuffix(string(keys[0]), ":*")
	if prefix == "LIMITER*" { // of versions without a prefix, whose keys begin with LIMITER/
		prefix, ok = "LIMITER", true
	}
	if !ok || strings.ContainsAny(prefix, `*?[\`) {
		a.failf("the pattern is '%s', want PREFIX:*", printable(keys[0]))
		return
	}
	s.flush()
	deleted, err := s.server.cfg.Cells.DeleteCells(s.ctx, s.db, prefix)
	if a.fail(err); err == nil {
		s.say(func(w *writer) { w.int(deleted) })
	}
}
