package policycmd

import (
	"fmt"
	"io"
	"os"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cases"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// readText reads a file, or stdin if name is "-". See readBounded.
func readText(name string, stdin io.Reader) ([]byte, error) {
	if name == "-" {
		return readBounded("stdin", stdin)
	}
	return readFile(name)
}

func readFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, cli.Unknown(err)
	}
	defer f.Close()
	return readBounded(name, f)
}

// readBounded reads at most one byte more than a policy or test file may have, so that the parser
// can reject an oversized file.
func readBounded(name string, from io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, max(policy.MaxTextBytes, cases.MaxTextBytes)+1))
	if err != nil {
		return nil, cli.Unknown(fmt.Errorf("read %s: %w", name, err))
	}
	return text, nil
}
