package e2e

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// usedRedis starts a Redis that a limiter has used, on the port that the quick start inspects.
const usedRedis = `(redis-server --save '' > /dev/null &)
until redis-cli ping &> /dev/null; do sleep 0.05; done
redis-cli incr hits; redis-cli expire hits 60
`

// TestQuickStarts follows each quick start for services in an empty directory next to the clone.
func TestQuickStarts(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for _, tt := range []struct {
		page     string
		programs []string
		setup    string   // commands that provide what the page expects its reader to have
		prints   []string // output that the page describes but does not show
	}{
		{page: "limits.md"},
		{page: "go.md", prints: []string{"hello"}},
		{page: "llm-proxy.md", prints: []string{"output_tokens", " 60 ", "the requests limit of chat"}},
		{page: "gateway.md", programs: []string{"caddy"}, prints: []string{"hello", "3 of 3"}},
		{page: "redis.md", programs: []string{"redis-server", "redis-cli"}, setup: usedRedis, prints: []string{"INCR"}},
	} {
		t.Run(tt.page, func(t *testing.T) {
			for _, name := range tt.programs {
				machine.Program(t, name)
			}
			start := readQuickStart(t, tt.page)
			out := start.follow(t, tt.setup)
			if line, ok := firstMissing(out, start.output); ok {
				t.Errorf("the page shows %q, which the commands do not print there", line)
			}
			for _, want := range tt.prints {
				if !strings.Contains(out, want) {
					t.Errorf("the commands do not print %q", want)
				}
			}
		})
	}
}
