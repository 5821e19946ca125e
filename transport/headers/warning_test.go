package headers

import (
	"errors"
	"net/netip"
	"testing"
)

func TestNetworksThatContainClients(t *testing.T) {
	for _, text := range []string{"0.0.0.0/0", "128.0.0.0/1", "2000::/3", "::ffff:0:0/96"} {
		if _, err := ParseNetworks([]string{"private", text}); !errors.Is(err, errNetwork) {
			t.Errorf("%s: %v", text, err)
		}
		if (Proxies{Networks: []netip.Prefix{netip.MustParsePrefix(text)}}).Validate() == nil {
			t.Errorf("%s is valid", text)
		}
	}
}

func TestNumberBesideNetworksIsRefused(t *testing.T) {
	if (Proxies{Networks: PrivateNetworks(), Number: 2}).Validate() == nil {
		t.Error("a number is valid beside networks")
	}
	for _, p := range []Proxies{{Networks: PrivateNetworks()}, {Number: 2}} {
		if err := p.Validate(); err != nil {
			t.Errorf("%+v: %v", p, err)
		}
	}
}
