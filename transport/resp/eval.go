package resp

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// A Script is a Lua script that a rate limiter library sends.
type Script struct {
	SHA1     string `json:"sha1"`
	Library  string `json:"library"`
	Versions string `json:"versions"`
	// Refused explains why the script is not supported. It is empty for a supported script.
	Refused string `json:"refused,omitempty"`
	// Differs describes how the replies differ from those of Redis. It is empty if they are the
	// same.
	Differs string `json:"differs,omitempty"`

	fingerprint string
	run         runner
}

// A runner is the native implementation of a script.
type runner func(s *session, keys [][]byte, a *args)

// withKeys returns a runner for a script with n keys that applies an operation to the key at index
// which.
func withKeys(n, which int, parse operation) runner {
	return func(s *session, keys [][]byte, a *args) {
		if len(keys) != n {
			a.failf("%d keys, want %d", len(keys), n)
			return
		}
		a.key = keys[which]
		op, reply := parse(a)
		s.queueOp(op, step{one: reply}, a.key)
	}
}

func withKey(parse operation) runner { return withKeys(1, 0, parse) }

// Scripts returns all known scripts, including unsupported ones, grouped by library.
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
	scriptsByID          = indexScripts((*Script).id)
)

// indexScripts returns a function that lazily builds an index of the supported scripts by key.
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

// requireSupported returns script if it is supported. Otherwise it queues an error reply and
// returns nil. For a nil script, the error has the given code and names sha.
func (s *session) requireSupported(script *Script, sha []byte, code string) *Script {
	switch {
	case script == nil:
		s.recordRefusal("script", strings.ToLower(printable(sha)), "it is unknown")
		var known []string
		for _, l := range libraries {
			if l.refused == "" && !slices.Contains(known, l.name) {
				known = append(known, l.name)
			}
		}
		s.fail(codedError(fmt.Sprintf("%s unknown script %s: this is Drossel, which runs no Lua, and supports "+
			"the scripts of %s; drossel redis scripts lists their versions",
			code, printable(sha), strings.Join(known, ", "))))
	case script.run == nil:
		s.recordRefusal("script", script.SHA1, "scripts of "+script.Library+" are not served")
		s.fail(fmt.Errorf("script %s belongs to %s %s, which Drossel does not serve: %s",
			script.SHA1, script.Library, script.Versions, script.Refused))
	default:
		return script
	}
	return nil
}

func (s *session) eval(a *args) {
	script, sha := s.scriptOfText(a.next())
	s.runScript(s.requireSupported(script, []byte(sha), "ERR"), a)
}

func (s *session) evalSHA(a *args) {
	sha := a.next()
	s.runScript(s.requireSupported(s.scriptOfHash(sha), sha, "NOSCRIPT"), a)
}

func (s *session) runScript(script *Script, a *args) {
	if script == nil {
		return
	}
	n := a.intIn(0, int64(len(a.rest)-1))
	keys := a.rest[:n]
	a.rest = a.rest[n:]
	script.run(s, keys, a)
	if a.err != nil {
		a.err = fmt.Errorf("script of %s: %w", script.Library, a.err)
	}
}

func (s *session) script(a *args) {
	switch word := a.keyword(); word {
	case "LOAD":
		if script, sha := s.scriptOfText(a.next()); s.requireSupported(script, []byte(sha), "ERR") != nil {
			s.queueReply(func(w *writer) { w.text(sha) })
		}
	case "EXISTS":
		var supported []bool
		for i, sha := range a.rest {
			script := s.cached(sha)
			if i < maxPending { // each lookup may cost a call to another node
				script = s.scriptOfHash(sha)
			}
			supported = append(supported, script != nil && script.run != nil)
		}
		s.queueReply(func(w *writer) {
			w.array(len(supported))
			for _, ok := range supported {
				w.bit(ok)
			}
		})
	default:
		a.unknownKeyword(word, "LOAD and EXISTS")
	}
}

// resetAll deletes all keys with a prefix. It implements the reset script of Python's limits.
func resetAll(s *session, keys [][]byte, a *args) {
	if len(keys) != 1 || s.tx != nil {
		a.failf("want exactly one pattern, outside a transaction")
		return
	}
	prefix, ok := strings.CutSuffix(string(keys[0]), ":*")
	if prefix == "LIMITER*" { // older versions have no prefix, and their keys begin with LIMITER/
		prefix, ok = "LIMITER", true
	}
	if !ok || strings.ContainsAny(prefix, `*?[\`) {
		a.failf("the pattern is '%s', want PREFIX:*", printable(keys[0]))
		return
	}
	s.flush()
	deleted, err := s.server.cfg.Cells.DeleteCells(s.ctx, s.db, prefix)
	a.fail(err)
	if err == nil {
		s.queueReply(func(w *writer) { w.int(deleted) })
	}
}
