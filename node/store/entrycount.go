package store

import (
	"strings"

	"github.com/drossel-dev/drossel/bucket/table"
)

// API keys and customer records are stored like the names of keys: table.NameMark, an ID, and a
// reserved policy name that follows its length. Package keystore defines the format.
const (
	policyOffset   = len(table.NameMark) + 16
	apiKeyPolicy   = "\x09 api_keys"
	customerPolicy = "\x0a customers"
)

// countEntry counts an entry by its kind. The names of keys are not counted.
func (s *Summary) countEntry(text string) {
	rest := text[min(policyOffset, len(text)):]
	switch {
	case !strings.HasPrefix(text, table.NameMark):
		s.Limits++
	case strings.HasPrefix(rest, apiKeyPolicy):
		s.APIKeys++
	case strings.HasPrefix(rest, customerPolicy):
		s.Customers++
	}
}
