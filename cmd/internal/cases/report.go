package cases

import (
	"fmt"
	"io"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

// A Report holds the results of all test files.
type Report struct {
	// Files holds the results of the files that could be run.
	Files []FileOutcome
	// Problems holds the errors in the other test files or their policy files.
	Problems []policy.Problem
}

// Counts returns the number of cases, steps and failed steps.
func (r *Report) Counts() (cases, steps, failed int) {
	for _, f := range r.Files {
		cases += len(f.Cases)
		for _, c := range f.Cases {
			steps += len(c.Steps)
			for _, o := range c.Steps {
				if len(o.Wrong) > 0 {
					failed++
				}
			}
		}
	}
	return cases, steps, failed
}

// WriteText writes one line per problem and per failed step, followed by the totals. If all is set,
// it also lists the steps that passed.
func (r *Report) WriteText(w io.Writer, all bool) error {
	var b strings.Builder
	for _, p := range r.Problems {
		fmt.Fprintln(&b, p)
	}
	for _, f := range r.Files {
		for _, c := range f.Cases {
			for i := range c.Steps {
				o := &c.Steps[i]
				verdict := strings.Join(o.Wrong, "; ")
				if verdict == "" {
					verdict = "ok"
				}
				if all || len(o.Wrong) > 0 {
					fmt.Fprintf(&b, "%s:%d: case %s: step %d: %s%s\n",
						f.Name, o.Line, c.Name, o.Step, verdict, o.details())
				}
			}
		}
	}
	cases, steps, failed := r.Counts()
	fmt.Fprintf(&b, "%s, %s, %d failed",
		english.Count(cases, "case", "cases"), english.Count(steps, "step", "steps"), failed)
	if n := len(r.Problems); n > 0 {
		fmt.Fprintf(&b, ", %s", english.Count(n, "problem", "problems"))
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, b.String())
	return err
}

// details describes the last decision, in parentheses.
func (o *Outcome) details() string {
	d := &o.Last
	switch {
	case o.Refused != "" && len(o.Wrong) == 0:
		return " (refused: " + o.Refused + ")"
	case o.Refused != "": // the failure message already includes the error
		return ""
	}
	text := " (decided by " + d.DecidedBy.String()
	if d.Policy != "" {
		text += ", policy " + d.Policy
	}
	if d.LimitName != "" {
		text += fmt.Sprintf(", limit %s, remaining %d", d.LimitName, d.Remaining)
	}
	switch {
	case d.Never:
		text += ", never"
	case !d.Allowed:
		text += ", retry after " + d.RetryAfter.String()
	case d.Wait() > 0:
		text += ", wait " + d.Wait().String()
	}
	return text + ")"
}
