package policysync

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A node that does not know a word of new policies keeps those that it has, and admits by them. So nodes tell each other their language level. Nodes of
// versions before that say nothing: they know the words of commit 5ffbfd2, and of the policies that they have read.

// UnknownWordsError says that policies were not applied because some members do not know all of their words, or may not.
type UnknownWordsError struct {
	Name    string // of the policies
	Members []MemberWords
}

// MemberWords are the words of some policies that a member does not know.
type MemberWords struct {
	Node string
	// Level is the language level of the member, as far as it is known.
	Level int
	Words []policy.Word
	// Unasked says that the member could not be asked since this node started, so that Words are those that only some versions know.
	Unasked bool
}

// mostMembers is how many members the text of an error names.
const mostMembers = 10

// Error names the members, the words and their lines, and says what to do.
func (e *UnknownWordsError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s was not applied, because it has words that members do not know:", e.Name)
	for i, m := range e.Members {
		if i == mostMembers {
			fmt.Fprintf(&b, "\n  and %d more members", len(e.Members)-mostMembers)
			break
		}
		fmt.Fprintf(&b, "\n  %s", m)
	}
	b.WriteString("\nUpdate them first, and start or forget those that do not answer. With --force (\"force\": true) it is applied all the same: a member that " +
		"does not know a word then keeps the policies that it has, and admits by them until it is updated")
	return b.String()
}

// Unwrap returns policy.ErrInvalidPolicy: for this cluster the policies are wrong, and nothing has changed.
func (e *UnknownWordsError) Unwrap() error { return policy.ErrInvalidPolicy }

// String returns the member and the words, as in "n2 does not know in_flight (line 7)".
func (m MemberWords) String() string {
	return m.Node + " " + m.Unknown()
}

// Unknown returns what String does without the member.
func (m MemberWords) Unknown() string {
	if m.Unasked {
		return "does not answer, and may not know " + listWords(m.Words)
	}
	return "does not know " + listWords(m.Words)
}

// listWords returns the first few words, each with the line where it is first.
func listWords(words []policy.Word) string {
	const most = 5
	var texts []string
	seen := make(map[string]bool)
	for _, w := range words {
		if !seen[w.Text] {
			seen[w.Text] = true
			texts = append(texts, fmt.Sprintf("%s (line %d)", w.Text, w.Line))
		}
	}
	if more := len(texts) - most; more > 0 {
		texts = append(texts[:most], fmt.Sprintf("%d more", more))
	}
	return strings.Join(texts, ", ")
}

// languages are the language levels of the other nodes, as far as they have been heard.
type languages struct {
	mu    sync.Mutex
	heard map[string]heard // by ID
	// warned has what the log says of each member.
	warned map[string]string
}

type heard struct {
	level int
	at    time.Time
}

// hear notes the language level of a peer.
func (s *Syncer) hear(id string, its comparison) {
	level := its.Language
	if level == 0 {
		level = s.State().levelOf(its)
	}
	s.languages.mu.Lock()
	defer s.languages.mu.Unlock()
	if s.languages.heard == nil {
		s.languages.heard = make(map[string]heard)
	}
	s.languages.heard[id] = heard{level, time.Now()}
}

// levelOf returns the language level of a peer that does not say it: that of the newest word in policies that it has read.
func (s *State) levelOf(its comparison) int {
	level := 1
	for _, set := range []*policy.Set{s.Set, s.Own.Set} {
		words := set.WordsAfter(level)
		if len(words) == 0 {
			continue
		}
		if digest := Digest(set.Text()); digest == its.Digest || digest == its.Own.Digest {
			for _, w := range words {
				level = max(level, w.Level)
			}
		}
	}
	return level
}

// unknownTo returns the words of policies that a peer does not know. ok is false if the peer was never heard.
func (s *Syncer) unknownTo(id string, set *policy.Set) (m MemberWords, ok bool) {
	s.languages.mu.Lock()
	h, ok := s.languages.heard[id]
	s.languages.mu.Unlock()
	if !ok {
		h.level = 1
	}
	return MemberWords{Node: id, Level: h.level, Words: set.WordsAfter(h.level), Unasked: !ok}, ok
}

// checkWords returns an *UnknownWordsError if some peer does not know a word of policies, or may not.
func (s *Syncer) checkWords(name string, set *policy.Set) error {
	if len(set.WordsAfter(1)) == 0 { // every version knows them
		return nil
	}
	e := &UnknownWordsError{Name: name}
	for _, id := range slices.Sorted(s.cfg.Peers.IDs()) {
		if m, _ := s.unknownTo(id, set); len(m.Words) > 0 {
			e.Members = append(e.Members, m)
		}
	}
	if len(e.Members) == 0 {
		return nil
	}
	return e
}

// Lacking returns the peers that are known not to know some word of the policies in force here, by ID.
func (s *Syncer) Lacking() []MemberWords {
	set := s.State().Set
	if len(set.WordsAfter(1)) == 0 { // nearly always
		return nil
	}
	var all []MemberWords
	for _, id := range slices.Sorted(s.cfg.Peers.IDs()) {
		if m, ok := s.unknownTo(id, set); ok && len(m.Words) > 0 {
			all = append(all, m)
		}
	}
	return all
}

// forgetAfter is how long the language level of a node is remembered that is a peer no more.
const forgetAfter = time.Minute

// warnOfWords says in the log which peers do not know a word of the policies in force here, once for each.
func (s *Syncer) warnOfWords() {
	peers := slices.Sorted(s.cfg.Peers.IDs())
	lacking := s.Lacking()
	s.languages.mu.Lock()
	defer s.languages.mu.Unlock()
	maps.DeleteFunc(s.languages.heard, func(id string, h heard) bool {
		_, isPeer := slices.BinarySearch(peers, id)
		return !isPeer && time.Since(h.at) > forgetAfter
	})
	before := s.languages.warned
	s.languages.warned = make(map[string]string, len(lacking))
	for _, m := range lacking {
		words := listWords(m.Words)
		if s.languages.warned[m.Node] = words; before[m.Node] != words {
			s.cfg.Logger.Warn("a member does not know words of the policies that apply here, and decides by others: update it",
				"member", m.Node, "words", words, "its_language_level", m.Level)
		}
	}
}
