package resp

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// A variant is a known script with different white space or comments, and therefore a different
// SHA1. It is recognized by its fingerprint when a client sends its text. A counter keyed by the
// variant's SHA1 then stores the original's ID, so that EVALSHA finds the variant on every node and
// after a restart.

const (
	// variantPrefix is the prefix of a variant's counter key, and variantTTL is that counter's
	// lifetime. Once it expires, clients get NOSCRIPT and send the text again.
	variantPrefix, variantTTL = "\x00drossel:script:", 365 * 24 * time.Hour
	// variantTimeout limits the wait for the owner of that counter.
	variantTimeout = time.Second
	// maxVariants is the size at which a server clears its cache of variants.
	maxVariants = 1024
)

var isSHA1 = regexp.MustCompile(`^[0-9a-f]{40}$`)

// variants caches the stored variants by SHA1. The zero value is ready to use.
type variants struct {
	mu  sync.RWMutex
	all map[string]*Script
}

func (v *variants) get(sha []byte) *Script {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.all[string(sha)]
}

func (v *variants) put(sha string, script *Script) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.all == nil || len(v.all) >= maxVariants {
		v.all = make(map[string]*Script)
	}
	v.all[sha] = script
}

// id returns the first 48 bits of the script's SHA1, which fit into a counter.
func (s *Script) id() int64 {
	n, _ := strconv.ParseInt(s.SHA1[:12], 16, 64) // cannot fail: the hashes are constants
	return n
}

// cached returns the script for sha if it is known without a call to another node, or else nil.
func (s *session) cached(sha []byte) *Script {
	if script := scriptsBySHA1()[string(sha)]; script != nil {
		return script
	}
	return s.server.variants.get(sha)
}

// scriptOfHash returns the script that sha identifies, directly or as a variant, or nil.
func (s *session) scriptOfHash(sha []byte) *Script {
	if script := s.cached(sha); script != nil {
		return script
	}
	lower := strings.ToLower(string(sha))
	if !isSHA1.MatchString(lower) {
		return nil
	}
	script := s.cached([]byte(lower))
	if script == nil {
		stored, _ := s.applyToVariant(lower, cell.Op{Verb: cell.Read})
		if script = scriptsByID()[stored.Value]; script != nil {
			s.server.variants.put(lower, script)
		}
	}
	return script
}

// scriptOfText returns the script that text implements, or nil, and a SHA1 by which all nodes can
// find it. That is the SHA1 of text, or the original's if the variant could not be stored.
func (s *session) scriptOfText(text []byte) (script *Script, sha string) {
	sha = sha1Of(text)
	if script = s.cached([]byte(sha)); script != nil {
		return script, sha
	}
	if script = scriptsByFingerprint()[fingerprint(text)]; script == nil {
		return nil, sha
	}
	if s.server.refusals.remove("script "+sha) && s.server.cfg.Logger != nil {
		s.server.cfg.Logger.Info("the Redis listener now serves a script that it has refused: "+
			"it is a known script with other white space", "what", "script "+sha, "library", script.Library)
	}
	if _, ok := s.applyToVariant(sha, cell.Op{Verb: cell.Set, Amount: script.id(), Life: variantTTL}); !ok {
		return script, script.SHA1
	}
	s.server.variants.put(sha, script)
	return script, sha
}

// applyToVariant applies op to a variant's counter, and returns the counter. ok is false if the
// call failed.
func (s *session) applyToVariant(sha string, op cell.Op) (_ cell.Cell, ok bool) {
	store := s.server.cfg.ScriptCells
	if store == nil {
		store = s.server.cfg.Cells
	}
	ctx, cancel := context.WithTimeout(s.ctx, variantTimeout)
	defer cancel()
	calls := []cell.Call{{Key: variantPrefix + sha, Op: op}}
	store.ApplyCells(ctx, calls)
	if calls[0].Err != nil {
		return cell.Cell{}, false
	}
	return calls[0].Outcome.Cells[0], true
}
