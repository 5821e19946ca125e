package strict

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/rueidis"
)

// Use is what one server of a Redis is used for, since it was started.
type Use struct {
	Server string
	// Scripts are the hashes that it has cached, of those asked for. Cached is how many it has in all, or -1 if it does not say.
	Scripts []string
	Cached  int
	// Commands counts the calls of each command by its name in capitals, also those by scripts. It is empty if the server does not say.
	Commands map[string]int64
}

// Survey asks each server of the Redis at a URL which of some scripts it has, and which commands it has run. It reads no key and writes nothing. The URL
// and roots are as in Config.
func Survey(ctx context.Context, url string, roots *x509.CertPool, hashes []string) (all []Use, err error) {
	option, err := parse(url, &Config{RootCAs: roots})
	if err != nil {
		return nil, err
	}
	c, err := rueidis.NewClient(option)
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
		info, _ := node.Do(ctx, node.B().Info().Section("all").Build()).ToString() // some users may not ask for it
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
		if command, is := strings.CutPrefix(name, "cmdstat_"); is {
			command, _, _ = strings.Cut(command, "|")
			if fmt.Sscanf(value, "calls=%d", &calls); calls > 0 {
				u.Commands[strings.ToUpper(command)] += calls
			}
		}
	}
}
