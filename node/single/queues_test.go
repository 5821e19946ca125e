package single

import (
	"errors"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestQueuesNeedANode(t *testing.T) {
	for word, field := range map[string]string{"max_wait": "max_wait: 1s", "protect": "protect: true", "keep_back": "tiers: {free: {keep_back: 5%}}"} {
		set, err := policy.Parse("f", []byte("{version: 1, tiers: [paid, free], policies: {a: {key: [], limits: {requests: 5/s}, "+field+"}}}"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := New(Config{Policies: set}); !errors.Is(err, ErrNeedsNode) || !strings.Contains(err.Error(), word) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
