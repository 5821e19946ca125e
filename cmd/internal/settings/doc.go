// Package settings sets flags from a YAML file and from the environment. In the file, a flag
// appears under its own name. Its variable is DROSSEL_ followed by the name in upper case, with
// underscores for hyphens.
//
// The order of precedence is command line, environment, file, default. All values are validated,
// even overridden ones, and all errors are reported together with their locations.
//
// The package does not read files or the process environment (the caller passes both in), and does
// not validate a value beyond its flag's type.
package settings
