package main

import (
	"os"
	"strings"

	"github.com/drossel-dev/drossel/cmd/internal/settings"
)

// cleanEnviron returns Drossel's variables without what an env file can leave in them: a byte order
// mark, carriage returns, and spaces around names and values.
func cleanEnviron(environ []string) (cleaned []string) {
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		name = strings.TrimSpace(strings.TrimPrefix(name, "\uFEFF"))
		if strings.HasPrefix(name, settings.Prefix) {
			cleaned = append(cleaned, name+"="+cleanValue(value))
		}
	}
	return cleaned
}

// cleanValue trims a value, unless it is the exact name of a file. Older releases did not trim, so
// the name of an existing data directory may end with a carriage return.
func cleanValue(value string) string {
	trimmed := strings.TrimSpace(value)
	if trimmed != value && trimmed != "" {
		if _, err := os.Lstat(value); err == nil {
			return value
		}
	}
	return trimmed
}
