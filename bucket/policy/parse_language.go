package policy

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

// OldestLanguageLevel is the language level of release 0.9, which every node that can join a cluster supports.
const OldestLanguageLevel = 16

// language lists the words that each level of the policy language has added, from OldestLanguageLevel on.
// A new feature appends an entry with all its words, and a released entry never changes.
//
// A version of Drossel supports all words up to its level, so one number describes what a node can
// parse. Nodes exchange that number, drossel version prints it, and users pass it to --for.
//
// A word is a field ("mapping.field"), an enum value ("field: value"), or the description of a syntax.
// The fields of a new mapping go in the same entry as the field that contains it.
var language = [][]string{
	{"policy.formerly", "limit.formerly", "file.discard"},
	{"usage.name", inheritedWord},
}

// inheritedWord is the word for a list that is invalid in the reading of cluster version 7.
const inheritedWord = "a limit that is valid only with the fields that it inherits"

// LanguageLevel returns the level of the policy language that this version supports. The level
// increases whenever the language gains new syntax.
func LanguageLevel() int { return OldestLanguageLevel + len(language) - 1 }

func levelOf(word string) int {
	return OldestLanguageLevel + slices.IndexFunc(language, func(words []string) bool {
		return slices.Contains(words, word)
	})
}

// A Word is one use of a language feature in a policy file.
type Word struct {
	// Text is the word as written: a field, a field with its value, or a value.
	Text string `json:"text"`
	// Level is the language level that introduced the word.
	Level int `json:"level"`
	// Line and Column are 1-based.
	Line   int `json:"line"`
	Column int `json:"column"`
}

// WordsAfter returns the words in the set's source text that are newer than level, in source order.
// Fields inside a section that is itself new are omitted, and so are the words before
// OldestLanguageLevel. It returns nil if the set was not parsed from text.
func (s *Set) WordsAfter(level int) (words []Word) {
	if s == nil {
		return nil
	}
	for _, w := range s.words {
		if w.Level > level {
			words = append(words, w)
		}
	}
	return words
}

// recordWord records the use of a word, if language lists it. text is the word as written.
func (r *reader) recordWord(n *yaml.Node, word, text string) {
	level := levelOf(word)
	if level < OldestLanguageLevel {
		return
	}
	if r.newWords == nil {
		r.newWords = make(map[*yaml.Node]Word)
	}
	r.newWords[n] = Word{text, level, n.Line, n.Column}
}

// words returns the recorded words at and below n, in source order. It omits words that are no
// newer than sectionLevel, the level of the enclosing section.
func (r *reader) words(n *yaml.Node, sectionLevel int) (all []Word) {
	if len(r.newWords) == 0 {
		return nil
	}
	if w, ok := r.newWords[n]; ok && w.Level > sectionLevel {
		all = append(all, w)
	}
	for i, c := range n.Content {
		level := sectionLevel
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			level = max(sectionLevel, r.newWords[n.Content[i-1]].Level)
		}
		all = append(all, r.words(c, level)...)
	}
	return all
}
