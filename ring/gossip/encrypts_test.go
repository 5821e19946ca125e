package gossip

import "testing"

// Release 0.4 uses TLS only with the nodes that announce it.
func TestTLSSupportIsGossiped(t *testing.T) {
	plain, _ := config("plain", 1)
	first := run(t, plain)
	second, _ := config("tls", 2, first.Addr())
	second.Encrypts = true
	join(t, run(t, second), 1)
	await(t, first, "plain/1 joining", "tls/2 joining")
	for _, node := range first.list.Members() {
		if got, want := node.DMax >= encryptsVersion, node.Name == "tls/2"; got != want {
			t.Errorf("%s announces TLS: %t, want %t", node.Name, got, want)
		}
	}
}
