package api_test

import (
	"context"
	"net"
	"os"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
)

// TestNameFailsOver uses a name without dns:///, whose first address accepts connections and hangs.
func TestNameFailsOver(t *testing.T) {
	if os.Getenv("HTTPS_PROXY")+os.Getenv("https_proxy") != "" {
		machine.Skip(t, "name resolution without a proxy", "unset HTTPS_PROXY")
	}
	_, port, _ := net.SplitHostPort(newStation(t, "127.0.0.1:0", "n2").addr)
	hung, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		machine.Skip(t, "a second loopback address", "add 127.0.0.2 to the loopback interface")
	}
	defer hung.Close()
	original := *api.LookUpHost
	defer func() { *api.LookUpHost = original }()
	*api.LookUpHost = func(context.Context, string) ([]string, error) { return []string{"127.0.0.2", "127.0.0.1"}, nil }

	c := dialed(t, api.ClientConfig{Endpoints: []string{"drossel.invalid:" + port}, Deadline: time.Minute})
	for range 4 {
		if d, err := c.Check(t.Context(), policy.Request{Policy: "p", Key: "k"}); err != nil || d.Node != "n2" {
			t.Fatalf("%+v, %v", d, err)
		}
	}
}
