package e2e

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"testing"

	"github.com/drossel-dev/drossel/test/provider"
)

// providerVariable, if set to an address, makes this binary a mock provider that wants providerCredential.
const providerVariable = "DROSSEL_E2E_PROVIDER"

func serveProvider(addr string) error {
	api := new(provider.Provider)
	return http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if serveAgent(w, r) {
			return
		}
		if r.Header.Get("Authorization") != "Bearer "+providerCredential {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		api.ServeHTTP(w, r)
	}))
}

// withMockProvider makes a page's commands start a mock provider in their network namespace, and use it
// in place of every real one.
func withMockProvider(t *testing.T, commands string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const addr = "127.0.0.1:7099"
	return fmt.Sprintf("(%s=%s %q &)\nuntil curl -s %[2]s; do sleep 0.05; done\nOPENAI_API_KEY=%[4]s\n",
		providerVariable, addr, self, providerCredential) +
		regexp.MustCompile(`https://[\w.-]+`).ReplaceAllString(commands, "http://"+addr)
}
