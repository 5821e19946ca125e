package policy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

var (
	// ErrInvalid is wrapped by all errors about an invalid request. Retrying does not help.
	ErrInvalid = errors.New("invalid request")
	// ErrMismatch is wrapped, along with ErrInvalid, if the request's shape does not fit its
	// policy: the key has the wrong number of parts, or no limit counts the cost's unit. It points
	// to a bug in the calling program or the policies, not to bad input from an end user.
	ErrMismatch = errors.New("the request does not fit the policy")
	// ErrUnknownPolicy is wrapped if the request names a policy that does not exist. The message
	// suggests similar names.
	ErrUnknownPolicy = errors.New("unknown policy")
	// ErrNoPolicies is wrapped, along with ErrUnknownPolicy, if there are no policies at all, as on
	// a node that is still waiting for its first ones.
	ErrNoPolicies = errors.New("no policies are defined")
	// ErrUnavailable is wrapped if the node does not accept checks, because it has not started or
	// has stopped.
	ErrUnavailable = errors.New("not available")
	// ErrMissingKey is wrapped, along with ErrInvalid, by a MissingKeyError.
	ErrMissingKey = errors.New("a part of the key is missing")
)

// MissingKeyError reports that a request is missing part of its policy's key. It wraps ErrInvalid
// and ErrMissingKey.
type MissingKeyError struct {
	// Attributes names the attributes that can form the missing part. The request needs a value for one of them.
	Attributes []string
	err        error
}

// Error returns a message that names the policy and its key attributes.
func (e *MissingKeyError) Error() string { return e.err.Error() }

// Unwrap returns the underlying error and ErrMissingKey.
func (e *MissingKeyError) Unwrap() []error { return []error{e.err, ErrMissingKey} }

// mismatch makes an error wrap ErrMismatch without changing its message.
type mismatch struct{ error }

func (e mismatch) Unwrap() []error { return []error{e.error, ErrMismatch} }

// ErrorFromText recognizes errors by these fragments. Released nodes and clients match them too, so
// they must not change.
const (
	noSuchCost     = "costs: no limit counts unit "
	noKeyWanted    = "leave the key out"
	partsWanted    = "give parts or attributes instead of one key"
	absentOrEmpty  = " is absent or empty"
	costsWanted    = "write costs "
	noPriceWanted  = "leave the price out"
	addressInDoubt = "a limit needs the client's address, which is in doubt"
)

var (
	missingText = regexp.MustCompile(`: attribute ("[^"]+"(?: or "[^"]+")*)` + absentOrEmpty +
		`( \(policy [^ ]+ is decided with [^ ]+\))?$`)
	mismatchText = regexp.MustCompile(`: ` + noSuchCost + `|: ` + addressInDoubt + `|: ` + noQuotaInCode + `|, so ` + replacesNoCode +
		`|: (` + noKeyWanted + `|` + partsWanted + `|` +
		noPriceWanted + `|want \d+ parts, not \d+|` + costsWanted + `[^"]+)$`)
)

// ErrorFromText reconstructs an error of this package from a message received over the network.
// kind is ErrInvalid, ErrUnknownPolicy or ErrUnavailable. The result wraps kind, and also
// ErrMismatch, ErrNoPolicies or ErrMissingKey if the original did.
func ErrorFromText(kind error, text string) error {
	err := error(&remoteError{text, kind})
	switch missing := missingText.FindStringSubmatch(text); {
	case kind == ErrUnknownPolicy && strings.HasSuffix(text, ": "+ErrNoPolicies.Error()):
		return &remoteError{text, errors.Join(kind, ErrNoPolicies)}
	case kind != ErrInvalid:
	case missing != nil:
		return &MissingKeyError{strings.Split(strings.Trim(missing[1], `"`), `" or "`), err}
	case mismatchText.MatchString(text):
		return mismatch{err}
	}
	return err
}

// remoteError is an error that was received from another process.
type remoteError struct {
	text  string
	wraps error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.wraps }

// A Problem is one error in a policy file, with its position.
type Problem struct {
	// File is the name that was passed to Parse.
	File string
	// Line and Column are 1-based.
	Line, Column int
	// Text describes the error and how to fix it.
	Text string
}

// String returns "file:line:column: text".
func (p Problem) String() string {
	return fmt.Sprintf("%s:%d:%d: %s", p.File, p.Line, p.Column, p.Text)
}

// A ParseError lists all problems in a policy file, in source order. It wraps ErrInvalidPolicy.
type ParseError struct{ Problems []Problem }

// Error returns one line for each of the first hundred problems, and counts the rest.
func (e *ParseError) Error() string {
	const maxProblems = 100
	var text strings.Builder
	for i, p := range e.Problems {
		if i == maxProblems {
			fmt.Fprintf(&text, "\nand %d more", len(e.Problems)-maxProblems)
			break
		}
		if i > 0 {
			text.WriteByte('\n')
		}
		text.WriteString(p.String())
	}
	return text.String()
}

// Unwrap returns ErrInvalidPolicy.
func (e *ParseError) Unwrap() error { return ErrInvalidPolicy }

// sort puts the problems in source order.
func (e *ParseError) sort() {
	slices.SortStableFunc(e.Problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}

// nearest returns the known names that a mistyped name may stand for, quoted, closest first.
func nearest(name string, known []string) (all []string) {
	for _, suggestion := range yamltext.Suggestions(name, known) {
		all = append(all, strconv.Quote(suggestion))
	}
	return all
}

// listed quotes and joins the first ten names, and counts the rest.
func listed(names []string) string {
	const maxNames = 10
	quotedNames := make([]string, 0, maxNames)
	for _, n := range names[:min(len(names), maxNames)] {
		quotedNames = append(quotedNames, strconv.Quote(n))
	}
	text := strings.Join(quotedNames, ", ")
	if more := len(names) - maxNames; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
