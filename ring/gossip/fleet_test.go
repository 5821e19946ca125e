package gossip

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestJoinContactsAFewAddresses(t *testing.T) {
	const size = 8
	names := &book{names: make(map[string][]netip.Addr), err: errors.New("no such host")}
	cfg, _ := config("first", 1)
	first := run(t, cfg)
	port := strconv.Itoa(int(netip.MustParseAddrPort(first.Addr()).Port()))
	var ips []string
	for i := range size {
		ips = append(ips, machine.Loopback(t, fmt.Sprint("127.0.0.", 2+i)))
		cfg, _ = config(fmt.Sprint("n", i), 1)
		cfg.Bind = ips[i] + ":" + port
		run(t, cfg)
	}
	names.set("limits.internal", ips...)
	cfg, _ = config("new", 1, "dns:///limits.internal:"+port)
	g := runWith(t, cfg, testHooks{resolver: names, tune: brisk})
	for _, want := range []int{3, 1 + 3, 1 + 2, 1} { // one known member, and up to three others
		join(t, g, want)
	}
	if got := len(g.Members()); got != size+1 {
		t.Errorf("%d members, want %d", got, size+1)
	}
}

func TestZoneSpreads(t *testing.T) {
	cfg, _ := config("a", 1)
	a := run(t, cfg)
	if err := a.SetZone(t.Context(), "eu-1a"); err != nil {
		t.Fatal(err)
	}
	cfg, _ = config("b", 1, a.Addr())
	b := run(t, cfg)
	join(t, b, 1)
	if all := b.Members(); all[0].Zone != "eu-1a" || all[1].Zone != "" {
		t.Errorf("members: %+v", all)
	}
}

func TestLikeliestIP(t *testing.T) {
	v4, v6 := netip.MustParseAddr("192.0.2.5"), netip.MustParseAddr("2001:db8::5")
	linkLocal := netip.MustParseAddr("169.254.172.5")
	for name, c := range map[string]struct {
		routed, named []netip.Addr
		want          netip.Addr
	}{
		"no host name":          {[]netip.Addr{v4, v6}, nil, v4},
		"dual stack":            {[]netip.Addr{v4, v6}, []netip.Addr{v6, v4}, v4},
		"IPv4 only for egress":  {[]netip.Addr{v4}, []netip.Addr{v6}, v6},
		"link-local for egress": {[]netip.Addr{linkLocal, v6}, nil, v6},
	} {
		if got, _ := likeliestIP(c.routed, c.named); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
