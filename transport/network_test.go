package transport

import "testing"

func TestNetworkOf(t *testing.T) {
	for text, want := range map[string]string{
		"192.0.2.1:80": "192.0.2.1/32", "[::ffff:192.0.2.1]:80": "192.0.2.1/32", "[2001:db8:1:2:3::4]:80": "2001:db8:1:2::/64", "[fe80::1%eth0]:1": "fe80::/64",
	} {
		if got := NetworkOf(fake(text)).String(); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

type fake string

func (fake) Network() string  { return "tcp" }
func (f fake) String() string { return string(f) }
