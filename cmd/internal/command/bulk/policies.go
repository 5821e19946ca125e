package main

import (
	"context"
	"fmt"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// lazyPolicies returns a function that fetches the policies in effect when it is first called.
func lazyPolicies(ctx context.Context, addr string) func() (*policy.Set, error) {
	return sync.OnceValues(func() (*policy.Set, error) {
		current, err := fetchPolicies(ctx, addr, 0)
		if err != nil {
			return nil, err
		}
		return policy.Parse("policies", []byte(current.Text))
	})
}

// uncheckedWarning is the warning of a dry run that cannot compare its lines with the policies.
func uncheckedWarning(err error) string {
	return fmt.Sprintf("the import may refuse more lines, because the policies could not be read: %v", err)
}
