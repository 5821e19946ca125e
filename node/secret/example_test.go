package secret_test

import (
	"fmt"

	"github.com/drossel-dev/drossel/node/secret"
)

// This example rotates a secret in three steps. After each step, give the new text to all nodes,
// through their secret file or Node.SetSecret.
func Example() {
	s, err := secret.Parse([]byte("0123456789abcdef"))
	for _, step := range []func(secret.Set) (secret.Set, error){secret.Set.Add, secret.Set.Use, secret.Set.Remove} {
		if err != nil {
			panic(err)
		}
		s, err = step(s)
		fmt.Println("step", s.Step(), "of cluster", s.Hash(), "with", len(s.Keys("peers", 32)), "keys")
	}
	// Output:
	// step 1 of cluster bf898388 with 2 keys
	// step 2 of cluster bf898388 with 2 keys
	// step 0 of cluster bf898388 with 1 keys
}
