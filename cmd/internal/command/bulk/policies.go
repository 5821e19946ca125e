package bulk

import (
	"context"
	"fmt"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
)

// LazyPolicies returns a function that fetches the policies in effect when it is first called.
func LazyPolicies(ctx context.Context, addr string) func() (*policy.Set, error) {
	return sync.OnceValues(func() (*policy.Set, error) {
		current, err := remote.Client{Addr: addr}.PolicyFile(ctx)
		if err != nil {
			return nil, err
		}
		return policy.Parse("policies", []byte(current.Text))
	})
}

// UncheckedWarning is the warning of a dry run that cannot compare its lines with the policies.
func UncheckedWarning(err error) string {
	return fmt.Sprintf("the import may refuse more lines, because the policies could not be read: %v", err)
}
