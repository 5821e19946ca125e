// Package english formats numbers and counted nouns for the output of commands.
//
// It does not derive plural forms, which callers pass in, and does not depend on the locale.
package english
