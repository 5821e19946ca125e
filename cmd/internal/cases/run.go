package cases

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/ring"
)

// An Outcome is the result of a step.
type Outcome struct {
	// Step is the 1-based position of the step in its case.
	Step int
	// Line is the step's line number.
	Line int
	// At is the time of the first request, relative to the start of the case.
	At time.Duration
	// Times is the number of requests in the step, and Allowed the number that were allowed.
	Times, Allowed int64
	// Last is the last decision. It is zero if a request was refused.
	Last policy.Decision
	// Refused is the error with which a request was rejected, if any. A rejection ends the step.
	Refused string
	// Wrong describes the unmet expectations. It is empty if the step passed.
	Wrong []string
}

// A CaseOutcome is the result of a case.
type CaseOutcome struct {
	Name  string
	Line  int
	Steps []Outcome
}

// A FileOutcome is the result of a test file.
type FileOutcome struct {
	Name  string
	Cases []CaseOutcome
}

// A clock reports the virtual time of the current request.
type clock struct{ now atomic.Int64 }

// Now returns the virtual time.
func (c *clock) Now() bucket.Instant { return bucket.Instant(c.now.Load()) }

// Run runs each case of f on a new node with the given policies. A failed step does not stop its
// case. Run returns an error if a node fails or ctx is done.
func Run(ctx context.Context, policies *policy.Set, f *File) (FileOutcome, error) {
	out := FileOutcome{Name: f.Name}
	d := policies.Definition()
	for i := range d.Policies {
		d.Policies[i].Usage = nil // a test must not be billed
		d.Policies[i].Sample = 0  // sampling depends on real time
	}
	policies, err := d.Set()
	if err != nil {
		return out, err
	}
	for i := range f.Cases {
		c, err := runCase(ctx, policies, &f.Cases[i])
		out.Cases = append(out.Cases, c)
		if err != nil {
			return out, fmt.Errorf("%s:%d: case %s: %w", f.Name, f.Cases[i].Line, f.Cases[i].Name, err)
		}
	}
	return out, nil
}

func runCase(ctx context.Context, policies *policy.Set, c *Case) (CaseOutcome, error) {
	out := CaseOutcome{Name: c.Name, Line: c.Line}
	clock := new(clock)
	clock.now.Store(c.Start.UnixNano())
	n, err := node.New(node.Config{
		Name: "test", Policies: policies, Strict: node.NewMemoryStore(clock), Clock: clock,
		Ring: ring.Params{Partitions: 16}, // a single node owns them all, and each takes time to create
	})
	if err != nil {
		return out, err
	}
	defer n.Close()
	if err := n.Start(ctx); err != nil {
		return out, err
	}
	for i := range c.Steps {
		s := &c.Steps[i]
		o := Outcome{Step: i + 1, Line: s.Line, At: s.At.Sub(c.Start), Times: s.Times}
		if err := o.send(ctx, n, clock, s); err != nil {
			return out, err
		}
		o.Wrong = s.Expect.mismatches(&o)
		if len(o.Wrong) > 0 && o.Last.DecidedBy == policy.InvalidAPIKey {
			o.Wrong = append(o.Wrong, "tests have no stored API keys: use a key of the policy file or its hash, "+
				"or, if the file lists none, give the user, tenant and tier")
		}
		out.Steps = append(out.Steps, o)
	}
	return out, nil
}

// identified prepares a request for a node without stored API keys. A hash stands for a key that the
// policies list. If they list none, the request's user, tenant and tier stand for a key with that owner.
func identified(policies *policy.Set, req policy.Request) policy.Request {
	if keys := policies.APIKeys(); keys != nil && !policies.Impersonate(&req, nil) {
		req.Authenticated = len(keys.Keys) == 0 && req.NamesSender()
	}
	return req
}

// send sends the requests of step s and records the results in o.
func (o *Outcome) send(ctx context.Context, n *node.Node, clock *clock, s *Step) error {
	for i := range s.Times {
		clock.now.Store(s.At.Add(time.Duration(i) * s.Every).UnixNano())
		d, err := n.Check(ctx, identified(n.Policies(), s.Request))
		switch {
		case isRefusal(err):
			o.Refused, o.Last = err.Error(), policy.Decision{}
			return nil
		case err != nil:
			return err
		}
		o.Last = d
		if d.Allowed {
			o.Allowed++
		}
	}
	return nil
}
