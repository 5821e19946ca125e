package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Level says how urgent a finding is.
type Level string

// The levels, the most urgent first.
const (
	Problem Level = "problem" // something does not work now
	Warning Level = "warning" // something will go wrong, or would at the next failure
	Note    Level = "note"    // it may well be meant so
)

// Finding is a fact, and what to do about it.
type Finding struct {
	Level Level `json:"level"`
	// Check is the subject in one word, such as "clocks".
	Check string `json:"check"`
	// Nodes are those at which it was found. There are none if it is about the whole cluster, or about this machine.
	Nodes  []string `json:"nodes,omitempty"`
	Fact   string   `json:"fact"`
	Remedy string   `json:"remedy"`
}

// Report is the result of an examination.
type Report struct {
	// Well says that there are no findings but notes.
	Well    bool   `json:"well"`
	Summary string `json:"summary"`
	// Findings begin with the most urgent.
	Findings []Finding `json:"findings"`
}

// findings collects the nodes of each finding, so that what many nodes have in common is said once.
type findings struct {
	all   []Finding
	index map[string]int // by level and fact
}

// add notes a finding at a node, or at none if that is "".
func (f *findings) add(level Level, check, node, fact, remedy string) {
	i, known := f.index[string(level)+fact]
	if !known {
		if i = len(f.all); i == 0 {
			f.index = make(map[string]int)
		}
		f.index[string(level)+fact] = i
		f.all = append(f.all, Finding{Level: level, Check: check, Fact: fact, Remedy: remedy})
	}
	if node != "" && !slices.Contains(f.all[i].Nodes, node) {
		f.all[i].Nodes = append(f.all[i].Nodes, node)
	}
}

// report sums up. subject says what was examined.
func (f *findings) report(subject string) Report {
	r := Report{Findings: []Finding{}}
	var counts []string
	for _, level := range []Level{Problem, Warning, Note} {
		of := slices.DeleteFunc(slices.Clone(f.all), func(f Finding) bool { return f.Level != level })
		if r.Findings = append(r.Findings, of...); len(of) > 0 && level != Note {
			counts = append(counts, counted(len(of), string(level)))
		}
	}
	r.Well = counts == nil
	r.Summary = fmt.Sprintf("%s %s.", cmp.Or(Names(counts), "All is well"), subject)
	return r
}

// mostNames is how many names a sentence lists.
const mostNames = 5

// Names lists names as a sentence does, and counts those beyond the first five.
func Names(names []string) string {
	switch n := len(names); {
	case n < 2:
		return strings.Join(names, "")
	case n > mostNames:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:mostNames], ", "), n-mostNames)
	default:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
}

// camps are nodes by a value that all should share.
type camps map[string][]string

func (c camps) add(value, node string) { c[value] = append(c[value], node) }

// String names the largest camp first, as in "v2 at n1 and n3; v1 at n2".
func (c camps) String() string {
	values := slices.Sorted(maps.Keys(c))
	slices.SortStableFunc(values, func(a, b string) int { return cmp.Compare(len(c[b]), len(c[a])) })
	for i, v := range values {
		values[i] = v + " at " + Names(c[v])
	}
	if n := len(values); n > mostNames {
		values = append(values[:mostNames], fmt.Sprintf("%d more", n-mostNames))
	}
	return strings.Join(values, "; ")
}

func counted(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return fmt.Sprint(n, " ", thing)
}

// roughly writes the length of a time in its largest useful unit.
func roughly(d time.Duration) string {
	switch d = d.Abs(); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f h", d.Hours())
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}
