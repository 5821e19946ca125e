package headertext

import "strings"

// Name percent-encodes the spaces at both ends of a name. HTTP drops them (RFC 9110, section 5.5), so a
// service would take the customer "acme " for "acme".
func Name(name string) string {
	rest := strings.TrimLeft(name, " ")
	core := strings.TrimRight(rest, " ")
	if len(core) == len(name) {
		return name
	}
	return strings.Repeat("%20", len(name)-len(rest)) + core + strings.Repeat("%20", len(rest)-len(core))
}
