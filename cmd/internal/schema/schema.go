package schema

import (
	_ "embed"
	"slices"
)

//go:embed schema.json
var text []byte

// Text returns a copy of the schema.
func Text() []byte { return slices.Clone(text) }
