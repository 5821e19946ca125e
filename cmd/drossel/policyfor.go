package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// languageLevel is how drossel version calls the number that --for wants.
const languageLevel = "policy language level"

// commitLevels are the language levels of released versions, by commit. Each of test/release is here.
var commitLevels = map[string]int{
	"5ffbfd239d846ebf582f450855fddf8381942eda": 1,
	"d8053e0732a7787ddb6aad7d8c60c16f40d5157f": 7,
}

var (
	saidLevel = regexp.MustCompile(languageLevel + ` (\d{1,6})`)
	commit    = regexp.MustCompile(`\b[0-9a-f]{7,40}\b`)
	// saidNoLevel is what drossel version prints in versions before there were levels.
	saidNoLevel = regexp.MustCompile(`^drossel .*, frames \d+ to \d+$`)
)

// levelFor returns the language level of a version: of what drossel version prints there, of a commit, or the level itself.
func levelFor(version string) (level int, err error) {
	version = strings.TrimSpace(version)
	known := false
	if said := saidLevel.FindStringSubmatch(version); said != nil {
		level, err = strconv.Atoi(said[1])
		known = err == nil
	} else if level, err = strconv.Atoi(version); err == nil && len(version) < 7 { // else it is a commit of digits alone
		known = true
	} else if level, known = levelOfCommit(version); !known && saidNoLevel.MatchString(version) {
		level, known = 1, true // or more, which it does not say
	}
	switch own := policy.LanguageLevel(); {
	case !known:
		return 0, cli.Unknown(fmt.Errorf("--for: unknown version %q: give the full output of that release's drossel version", version))
	case level < 1:
		return 0, cli.Unknown(fmt.Errorf("--for is %d, want a language level of 1 to %d", level, own))
	case level > own:
		return 0, cli.Unknown(fmt.Errorf("--for is newer than this program (language level %d, not %d): validate the file with that version", level, own))
	}
	return level, nil
}

// levelOfCommit returns the level of the released version whose commit is somewhere in a text.
func levelOfCommit(text string) (level int, known bool) {
	for _, short := range commit.FindAllString(text, -1) {
		for full, level := range commitLevels {
			if strings.HasPrefix(full, short) {
				return level, true
			}
		}
	}
	return 0, false
}

// unsupportedAt returns a problem for each field of set that the language level lacks.
func unsupportedAt(level int, name string, set *policy.Set) (problems []policy.Problem) {
	for _, w := range set.WordsAfter(level) {
		text := fmt.Sprintf("%s is not supported before %s %d", w.Text, languageLevel, w.Level)
		problems = append(problems, policy.Problem{File: name, Line: w.Line, Column: w.Column, Text: text})
	}
	return problems
}
