package llmproxy

import "testing"

func TestClientIPHeader(t *testing.T) {
	r := newRig(t, tenantLimits, func(cfg *Config) {
		trusting("127.0.0.1/32")(cfg)
		cfg.ClientIPHeader = "Forwarded"
	})
	res := r.expect(200, "POST "+chatPath, asAnn, "Forwarded: for=192.0.2.7", "X-Forwarded-For: 192.0.2.1")
	if ip := res.attributes["ip"]; ip != "192.0.2.7" {
		t.Errorf("ip is %q, want that in Forwarded", ip)
	}
}
