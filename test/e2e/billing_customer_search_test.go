package e2e

import (
	"strings"
	"testing"
)

// searchesCustomers uses the dashboard's search as a support engineer would. The node has a policy api that
// allows a tenant 100 requests, and a policy export that bans at the second request.
func searchesCustomers(t *testing.T, b *browser, d *daemon) {
	at := func(args ...string) result { return run(t, append(args, "--addr", d.http)...) }
	search := func(text string, shows ...string) {
		t.Helper()
		b.click("Overview")
		b.shows("Checks per second")
		b.focus("#find")
		b.enter(text)
		b.shows(shows...)
	}
	at("customer", "set", "acme-labs", "--tier", "pro").wants(t, 0)
	at("customer", "set", markup+"acme", "--tier", "pro").wants(t, 0)
	key := strings.TrimSpace(at("api-key", "new", "--tenant", "acme-corp").stdout)
	at("check", "api", "acme-corp", "--cost", "60").wants(t, 0)
	at("check", "api", "acme-corp", "--cost", "60").wants(t, 1)
	const headline = "acme-corp was last denied at "

	search("ACME", "3 matches.", "acme-corp", "acme-labs", markup+"acme")
	b.fits("search")
	b.click("Hide keys")
	if b.shows("Show keys", "3 matches."); strings.Contains(b.eval("document.documentElement.outerHTML"), "acme") {
		t.Errorf("keys are hidden, but not in %s", b.text())
	}
	b.click("Show keys")
	b.click("acme-corp")
	b.shows(headline)
	search("Acme-Corp", headline)
	search(key, headline, "Found by a valid API key.")
	b.fits("search-by-key")
	hint, secret := key[:len(key)-26], key[len(key)-26:]
	search(hint, headline, "Found by the start of an API key.")
	search("x"+key, "No customer or API key matches")
	traces := b.eval("JSON.stringify([location.href, document.title, sessionStorage, document.documentElement.outerHTML, " +
		"performance.getEntries().map(e => e.name)])")
	if strings.Contains(traces+d.stderr.String()+at("audit").stdout, secret) {
		t.Error("the API key is in a URL, the page, its storage, the log or the audit log")
	}

	b.click("Overview")
	b.shows("Top keys by denials and usage", "\tbanned\t")
	b.fits("banned")
}
