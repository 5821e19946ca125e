package strict

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Use describes how one Redis server has been used since it started.
type Use struct {
	Server string
	// Scripts lists the requested script hashes that the server has cached. Cached is its total
	// number of cached scripts, or -1 if that is unknown.
	Scripts []string
	Cached  int
	// Commands counts calls by upper-case command name, including calls from scripts. It is empty
	// if the server does not report them.
	Commands map[string]int64
}

// Survey asks each server behind url which of the given scripts it has cached, and which commands
// it has run. It neither reads nor writes keys. url and roots are as in Config.
func Survey(ctx context.Context, url string, roots *x509.CertPool, hashes []string) (all []Use, err error) {
	option, err := parse(url, &Config{RootCAs: roots})
	if err != nil {
		return nil, err
	}
	c, err := dial(option)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	nodes := c.Nodes()
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		node, use := nodes[name], Use{Server: name, Cached: -1, Commands: make(map[string]int64)}
		has, err := node.Do(ctx, node.B().ScriptExists().Sha1(hashes...).Build()).AsIntSlice()
		if err != nil {
			return nil, fmt.Errorf("%s: SCRIPT EXISTS: %w", name, err)
		}
		for i := range min(len(has), len(hashes)) {
			if has[i] == 1 {
				use.Scripts = append(use.Scripts, hashes[i])
			}
		}
		info, _ := node.Do(ctx, node.B().Info().Section("all").Build()).ToString() // INFO may be forbidden
		use.addInfo(info)
		all = append(all, use)
	}
	return all, nil
}

func (u *Use) addInfo(text string) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		if n, err := strconv.Atoi(value); err == nil && name == "number_of_cached_scripts" {
			u.Cached = n
		}
		var calls int64
		if command, ok := strings.CutPrefix(name, "cmdstat_"); ok {
			command, _, _ = strings.Cut(command, "|")
			_, _ = fmt.Sscanf(value, "calls=%d", &calls)
			if calls > 0 {
				u.Commands[strings.ToUpper(command)] += calls
			}
		}
	}
}
