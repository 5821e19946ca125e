package e2e

import (
	"path/filepath"
	"testing"
)

const usagePolicies = `version: 1
units: [tokens]
policies:
  api:   {key: [user], limits: [{rate: 1000/s}], usage: true}
  exact: {key: [user], limits: [{quota: 1M/year}], usage: {exact: true}}
`

// verified ends a daemon, and verifies the files that it has written.
func verified(t *testing.T, d *daemon, dir string) result {
	t.Helper()
	d.terminate(t)
	files, _ := filepath.Glob(filepath.Join(dir, "events", "*.jsonl"))
	return run(t, append([]string{"meter", "verify", "--json"}, files...)...)
}
