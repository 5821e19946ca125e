// Login limits failed logins by account and by address, with the policies in login.yaml.
// It does not manage sessions or store passwords: ann's is in the environment variable PASSWORD.
package main

import (
	"crypto/subtle"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/drossel-dev/drossel/node/limit"
)

func main() {
	limiter, err := newLimiter()
	if err != nil {
		log.Fatal(err)
	}
	http.Handle("POST /login", login(limiter, func(user, password string) bool {
		return subtle.ConstantTimeCompare([]byte(password), []byte(os.Getenv("PASSWORD"))) == 1 &&
			user == "ann" && password != ""
	}))
	server := &http.Server{Addr: "127.0.0.1:8080"}
	if err := limiter.Run(server); err != nil { // until SIGTERM, then shuts down gracefully
		log.Fatal(err)
	}
}

func newLimiter() (*limit.Limiter, error) {
	return limit.New(limit.Config{
		File: "login.yaml", Policy: "account", FailClosed: true,
		Attributes: func(r *http.Request) map[string]string { return map[string]string{"user": account(r)} },
		CountIf:    func(status int) bool { return status == http.StatusUnauthorized },
	})
}

// account returns one name for all spellings of an account, so that they share a limit.
func account(r *http.Request) string {
	return strings.ToLower(strings.TrimSpace(r.PostFormValue("user")))
}

func login(limiter *limit.Limiter, isCorrect func(user, password string) bool) http.Handler {
	return limiter.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isCorrect(account(r), r.PostFormValue("password")) {
			http.Error(w, "wrong user or password", http.StatusUnauthorized)
			return
		}
		if err := limiter.Reset(r.Context(), account(r)); err != nil {
			log.Print(err) // the earlier failures still count
		}
		w.WriteHeader(http.StatusNoContent)
	}))
}
