package server

import (
	"cmp"
	"fmt"
	"os"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/node/secret"
	"github.com/drossel-dev/drossel/node/store"
)

// secretFromEnvironment returns the cluster secret in the environment, or nil. The variable may
// be set for another program, so it must not change the keys of an existing directory.
func secretFromEnvironment(dataDir, label string) ([]byte, error) {
	text := secret.Trim([]byte(os.Getenv(settings.SecretVariable)))
	if len(text) == 0 {
		return nil, nil
	}
	var origin *store.Origin
	if dataDir != "" {
		var err error
		if origin, err = store.PeekOrigin(dataDir); err != nil {
			return nil, cli.Unknown(fmt.Errorf("--data-dir: %w", err))
		}
	}
	none := secret.OfLabel(cmp.Or(label, DefaultClusterName)).Hash()
	set, err := secret.Parse(text)
	isFirst := origin != nil && (origin.Fingerprint == "" || origin.Fingerprint == none)
	isAdopted := err == nil && set.Hash() == none
	switch {
	case isFirst && !isAdopted:
		return nil, fmt.Errorf("%s is set, but %s records no secret, and a new one would hide its data: unset the "+
			"variable to run without a secret, or set it to the result of drossel secret adopt FILE with the same "+
			"--cluster-name; if the data has this secret, start once with --secret-file", settings.SecretVariable, dataDir)
	case len(text) < secret.MinBytes:
		return nil, fmt.Errorf("%s has %d bytes, want at least %d: create one with openssl rand -hex 32",
			settings.SecretVariable, len(text), secret.MinBytes)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", settings.SecretVariable, err)
	}
	return text, nil
}
