package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// TestPolicyForce: apply sends that it is forced only if it is, and says so if the node is of a version that does not know the field, or a word.
func TestPolicyForce(t *testing.T) {
	folder(t, map[string]string{"new.yaml": "version: 1\napi_keys: {}\npolicies: {}\n"})
	var sent, refusal string
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		sent = string(body)
		if refusal != "" {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"error": {"code": "invalid_argument", "message": %q}}`, refusal)
			return
		}
		fmt.Fprint(w, `{"edition": {"number": 2, "digest": "0123456789"}, "kept": true, "nodes": [{"node": "n1", "has": true}, `+
			`{"node": "n2", "edition": "1 (8a)", "lacks": "it does not know api_keys (line 2): update it"}]}`)
	}))
	defer node.Close()
	addr := node.Listener.Addr().String()
	s := drossel(t, "", "policy", "apply", "new.yaml", "--force", "--addr", addr)
	s.wants(t, said{
		cli.ExitUnknown, "revision 2 (01234567) is in effect\nn1  up to date\nn2  still has 1 (8a), it does not know api_keys (line 2): update it\n",
		"drossel: 1 of 2 nodes do not have it, and will adopt it once they are upgraded\n",
	})
	if !strings.Contains(sent, `"force":true`) {
		t.Errorf("the node got %s", sent)
	}
	drossel(t, "", "policy", "rollback", "--force", "--addr", addr)
	if !strings.Contains(sent, `"force":true`) {
		t.Errorf("the node got %s", sent)
	}
	refusal = `invalid request: unknown field "force"`
	s = drossel(t, "", "policy", "apply", "new.yaml", "--force", "--addr", addr)
	if s.code != cli.ExitUnknown || !strings.Contains(s.errors, "does not support or need --force") {
		t.Errorf("%+v", s)
	}
	refusal = `new.yaml:2:1: unknown field "api_keys": want version`
	s = drossel(t, "", "policy", "apply", "new.yaml", "--addr", addr)
	if s.code != cli.ExitNo || !strings.Contains(s.errors, "runs an older version that does not support api_keys: upgrade it") || strings.Contains(sent, "force") {
		t.Errorf("%+v, and the node got %s", s, sent)
	}
}
