package llm

import (
	"slices"
	"strings"
	"unicode"
)

// unknownUsage collects the fields of a response's usage that Reader does not know. Providers add them
// without notice, and may charge for them.
type unknownUsage struct {
	separate unknownField // something that no total includes
	detail   unknownField // the largest count of tokens in a breakdown of the input or output
	part     unknownField // the largest count elsewhere that is named like a part of them
}

type unknownField struct {
	name  string
	count int64
}

var (
	// unbilledFields repeat other counts, or describe the provider's internal work.
	unbilledFields = strings.Fields(`raw_prompt_token model_invocation_token_counts grounding_tool_count
		non_grounding_model_invocation_token_counts num_server_side_tools_used request_count`)
	// measurementWords occur in the names of numbers that count nothing.
	measurementWords = strings.Fields(`time latency ttft rate ratio per tps cost price index id version`)
	durationWords    = strings.Fields(`duration ms`)
	// partWords make up the names of tokens that a total includes.
	partWords = strings.Fields(`token tokens count num total details by modality context prompt input completion output
		candidates response tool use text image audio video reasoning thinking thoughts cache cached read write creation
		hit miss`)
)

// add records a count above zero at a path within a usage object.
func (u *unknownUsage) add(path string, count int64) {
	path = strings.TrimPrefix(path, "iterations.")
	parent, child, _ := strings.Cut(path, ".")
	words := wordsOf(path)
	field := &u.separate
	switch {
	case slices.Contains(unbilledFields, parent), isMeasurement(words):
		return
	case hasAny(words, "ttl", "ephemeral"): // the lifetime of a cache write sets its price
	case namesPart(wordsOf(parent)) && hasAny(wordsOf(child), "token", "tokens"):
		field = &u.detail
	case namesPart(words):
		field = &u.part
	}
	if count > field.count {
		*field = unknownField{path, count}
	}
}

// uncounted returns the name of a field that the known counts do not include, or "". total is 0 if the
// provider reports none.
func (u *unknownUsage) uncounted(known *Usage, total int64) string {
	switch {
	case u.detail.count > known.Input+known.Output:
		return u.detail.name
	case u.part.count > total:
		return u.part.name
	}
	return u.separate.name
}

func isMeasurement(words []string) bool {
	if hasAny(words, durationWords...) {
		return !hasAny(words, "audio", "video") // recordings are charged by their length
	}
	return hasAny(words, measurementWords...)
}

func namesPart(words []string) bool {
	isOther := func(word string) bool { return !slices.Contains(partWords, word) }
	return hasAny(words, "token", "tokens") && !slices.ContainsFunc(words, isOther)
}

func hasAny(words []string, wanted ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(wanted, word) })
}

// wordsOf splits a path in snake case or camel case into words in lower case.
func wordsOf(path string) []string {
	var spaced strings.Builder
	spaced.Grow(2 * len(path))
	var last rune
	for _, c := range path {
		if unicode.IsUpper(c) && unicode.IsLower(last) {
			spaced.WriteByte(' ')
		}
		spaced.WriteRune(unicode.ToLower(c))
		last = c
	}
	return strings.FieldsFunc(spaced.String(), func(c rune) bool { return !unicode.IsLetter(c) })
}
