package server

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/drossel-dev/drossel/node/secret"
)

// Tenants can derive the key for data in an adopted secret, so it must not seal their IDs.
func TestAdoptedSecretKeepsTheSealingKey(t *testing.T) {
	dir, stored := t.TempDir(), bytes.Repeat([]byte{7}, 32)
	if err := os.WriteFile(filepath.Join(dir, "ids.key"), stored, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"east", DefaultClusterName} {
		set, _ := secret.OfLabel(name).Add()
		set, _ = set.Use()
		set, _ = set.Remove()
		var o Options
		o.node.Label = "east"
		o.node.Secret = set.Text()
		if got, err := o.sealingSecret(dir); err != nil || !bytes.Equal(got, stored) {
			t.Errorf("adopted from %s: got %x, %v, want the stored key", name, got, err)
		}
	}
}
