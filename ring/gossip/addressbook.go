package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// addressBookName is the file in Config.Dir. Its first line is a header, and each other line an ip:port.
	addressBookName = "gossip-addresses"
	// saveTimeout is how long a Join waits for a disk that may hang.
	saveTimeout = time.Second
)

// An addressBook stores the addresses of members that are no seeds. Without it, nodes that restart
// while their seeds are down would not find each other, and would each continue alone.
type addressBook struct {
	path   string
	header string // this node's address and seeds
	log    *asyncLog

	mu     sync.Mutex
	addrs  []netip.AddrPort // sorted
	saving bool
}

// openAddressBook returns nil if the node keeps none.
func openAddressBook(dir string, self netip.AddrPort, seeds []seed, log *asyncLog) *addressBook {
	// A dns:/// seed lists all members, and their addresses pass to other services.
	if dir == "" || slices.ContainsFunc(seeds, seed.isService) {
		return nil
	}
	b := &addressBook{path: filepath.Join(dir, addressBookName), header: self.String(), log: log}
	for _, s := range seeds {
		b.header += " " + s.text
	}
	text, _ := os.ReadFile(b.path) // without the file, only the seeds are contacted
	header, rest, _ := strings.Cut(string(text), "\n")
	// A copy of the directory that runs elsewhere must not join the original cluster.
	if header != b.header {
		return b
	}
	for line := range strings.FieldsSeq(rest) {
		if addr, err := netip.ParseAddrPort(line); err == nil {
			b.addrs = append(b.addrs, addr)
		}
	}
	return b
}

func (b *addressBook) list() []netip.AddrPort {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addrs
}

// save replaces the stored addresses, unless an earlier write is still in progress.
func (b *addressBook) save(ctx context.Context, addrs []netip.AddrPort) {
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	b.mu.Lock()
	isDue := !b.saving && !slices.Equal(addrs, b.addrs)
	b.saving = b.saving || isDue
	b.mu.Unlock()
	if !isDue {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- b.write(addrs) }()
	select {
	case err := <-result:
		if err != nil {
			b.log.add(slog.LevelWarn, "cannot store the addresses of the members; check the disk", slog.Any("err", err))
		}
	case <-ctx.Done():
	}
}

func (b *addressBook) write(addrs []netip.AddrPort) error {
	text := fmt.Appendln(nil, b.header)
	for _, addr := range addrs {
		text = fmt.Appendln(text, addr)
	}
	err := os.WriteFile(b.path+".new", text, 0o600)
	if err == nil {
		err = os.Rename(b.path+".new", b.path)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.saving = false
	if err == nil {
		b.addrs = addrs
	}
	return err
}

// rememberMembers stores the addresses of the live members that are not among the seeds. That suffices:
// of two nodes, the one that has stopped first knows the other.
func (g *Gossip) rememberMembers(ctx context.Context, seeds []target) {
	var addrs []netip.AddrPort
	for addr := range g.roster.idsByAddr() {
		if !slices.ContainsFunc(seeds, func(t target) bool { return t.addr == addr }) {
			addrs = append(addrs, addr)
		}
	}
	g.book.save(ctx, addrs)
}

// contactRemembered contacts stored addresses without a live member. They may be outdated, so errors are ignored.
func (g *Gossip) contactRemembered(ctx context.Context) {
	known := g.roster.idsByAddr()
	var targets []target
	for _, addr := range g.book.list() {
		if known[addr] == "" {
			targets = append(targets, target{addr: addr})
		}
	}
	g.contactUntil(ctx, targets, joinSample)
}
