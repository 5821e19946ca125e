package gossip

import (
	"errors"
	"maps"
	"net/netip"
	"strconv"
	"testing"

	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestListing(t *testing.T) {
	names := &book{names: make(map[string][]netip.Addr), err: errors.New("no such host")}
	cfg, _ := config("a", 1)
	port := strconv.Itoa(int(netip.MustParseAddrPort(run(t, cfg).Addr()).Port()))
	at := func(ip string) netip.AddrPort { return netip.MustParseAddrPort(ip + ":" + port) }
	cfg, _ = config("b", 1, "dns:///limits.internal:"+port)
	cfg.Bind = machine.Loopback(t, "127.0.0.2") + ":" + port
	b := runWith(t, cfg, testHooks{resolver: names, tune: brisk})
	if _, err := b.Listing(t.Context()); !errors.Is(err, names.err) {
		t.Errorf("an unknown name gives the error %v", err)
	}

	names.set("limits.internal", "127.0.0.1")
	join(t, b, 1)
	names.set("limits.internal", "127.0.0.1", "127.0.0.2", "127.0.0.3", "::1")
	want := map[netip.AddrPort]string{at("127.0.0.1"): "a", at("127.0.0.2"): "b", at("127.0.0.3"): ""}
	if got, err := b.Listing(t.Context()); err != nil || !maps.Equal(got, want) {
		t.Errorf("Listing = %v, %v, want %v", got, err, want)
	}

	successor := ring.Member{ID: "c", Boot: 2}
	b.roster.put(successor)
	b.roster.setAddr(successor, at("127.0.0.1"))
	want[at("127.0.0.1")] = "c"
	if got, err := b.Listing(t.Context()); err != nil || !maps.Equal(got, want) {
		t.Errorf("with a reused address, Listing = %v, %v, want %v", got, err, want)
	}
}
