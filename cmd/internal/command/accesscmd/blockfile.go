package accesscmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"strings"
	"unicode"

	"github.com/drossel-dev/drossel/cmd/internal/lines"
)

// maxListedNetworks is how many networks a cluster accepts in all its lists. A longer file is refused
// without reading its rest.
const maxListedNetworks = 1_000_000

// header matches the first line of a CSV file whose first column has addresses or networks.
var header = regexp.MustCompile(`(?i)^"?(?:[a-z]+[ _-]?)?(?:ip(?:v[46])?s?|addr(?:ess(?:es)?)?|cidrs?|net(?:work)?s?|prefix(?:es)?)` +
	`(?:[ _-]?[a-z]+)?"?\s*(?:[,;\t][^\n]*)?$`)

// startsRange matches the names of a column that has only the first address of each range.
var startsRange = regexp.MustCompile(`(?i)^[^,;\t]*(?:start|first|from|begin)`)

// readNetworks reads a block list. Any line that it does not understand is an error, because the file may
// be an error page or a download that has broken off.
func readNetworks(source io.Reader) (networks []netip.Prefix, err error) {
	r := lines.NewReader(source)
	defer r.Close()
	mayBeHeader := true
	for {
		line, long, err := r.Next()
		switch {
		case err == io.EOF && networks == nil:
			return nil, errors.New("it has no network")
		case err == io.EOF:
			return networks, nil
		case err != nil:
			return nil, err
		}
		text := strings.TrimSpace(string(line))
		network, ok := parseListLine(text)
		isHeader := !ok && !long && mayBeHeader && header.MatchString(text) && !startsRange.MatchString(text)
		mayBeHeader = mayBeHeader && ok && !network.IsValid()
		switch {
		case isHeader:
		case !ok || long:
			return nil, fmt.Errorf("line %d is %.60q, want an address or a network, such as 203.0.113.0/24", r.Number(), line)
		case !network.IsValid(): // a comment or a blank line
		case len(networks) == maxListedNetworks:
			return nil, fmt.Errorf("it has more than %d networks", maxListedNetworks)
		default:
			networks = append(networks, network)
		}
	}
}

// parseListLine returns the network of a line, or the zero Prefix for a comment.
func parseListLine(line string) (network netip.Prefix, ok bool) {
	if strings.HasPrefix(line, "{") { // Spamhaus has an object on each line, and metadata on the last
		var entry struct{ CIDR, Type string }
		if json.Unmarshal([]byte(line), &entry) != nil || entry.CIDR == "" {
			return network, entry.Type == "metadata"
		}
		return parseNetwork(entry.CIDR)
	}
	line, _, _ = strings.Cut(line, "#")
	split := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == ',' || r == '"' })
	}
	// A semicolon starts a comment, or separates cells. The next cell is judged like one after a comma.
	line, rest, _ := strings.Cut(line, ";")
	fields := split(line)
	if cell, _, _ := strings.Cut(rest, ";"); len(fields) > 0 && len(split(cell)) == 1 {
		fields = append(fields, split(cell)...)
	}
	if len(fields) == 0 {
		return network, true
	}
	// A score or a note may follow. A second address would be a range or a mask, and ignoring it would be wrong.
	for _, field := range fields[1:] {
		if _, isNetwork := parseNetwork(strings.TrimPrefix(field, "-")); isNetwork || field[0] == '/' {
			return network, false
		}
	}
	network, ok = parseNetwork(fields[0])
	// A line such as "0.0.0.0 ads.example" blocks a host name, not that address.
	isHostsFile := len(fields) > 1 && network.IsSingleIP() && network.Addr().IsUnspecified()
	return network, ok && !isHostsFile
}

// parseNetwork parses a network or a single address.
func parseNetwork(text string) (network netip.Prefix, ok bool) {
	if !strings.Contains(text, "/") {
		addr, err := netip.ParseAddr(text)
		return netip.PrefixFrom(addr, addr.BitLen()), err == nil
	}
	network, err := netip.ParsePrefix(text)
	return network, err == nil
}
