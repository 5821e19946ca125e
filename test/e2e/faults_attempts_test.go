package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// TestAttemptsAcrossAKill has two logins of each of several accounts open while a daemon is killed. A third
// is denied meanwhile, but only the accounts whose logins fail are banned.
func TestAttemptsAcrossAKill(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	nodes := cluster(t, 3, "--deadline", "5s", "--policy", file(t, "limits.yaml",
		"{version: 1, policies: {api: {key: [user], block_for: 2d, limits: [{quota: 2/year}], on_unreachable: deny}}}"))
	backend, err := api.Dial(api.ClientConfig{Endpoints: []string{nodes[0].grpc}, Deadline: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer backend.Close()
	opened, decide := make(chan struct{}), make(chan struct{})
	limited := middleware.New(backend, middleware.Options{
		Policy: "api", Key: middleware.HeaderKey("User"), FailClosed: true,
		CountIf: func(status int) bool { return status == http.StatusUnauthorized },
	})(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, _ := strconv.Atoi(r.Header.Get("Status")); status != 0 {
			opened <- struct{}{}
			<-decide
			w.WriteHeader(status)
		}
	}))
	login := func(user string, status int) int {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil)
		r.Header = http.Header{"User": {user}, "Status": {strconv.Itoa(status)}}
		limited.ServeHTTP(w, r)
		return w.Code
	}
	client := newWeb(t)
	isBanned := func(user string) bool {
		var a struct{ Refusal string }
		if _, err := client.post(t.Context(), "http://"+nodes[2].http+"/v1/check", look(user), &a); err != nil {
			t.Fatal(err)
		}
		return a.Refusal == "banned"
	}

	outcomes, covered, ended := map[string]int{}, map[string]bool{}, make(chan int)
	for i := 0; len(covered) < 6; i++ { // each outcome at each owner
		user, status := fmt.Sprint("user", i), []int{200, 401}[i%2]
		if kind := fmt.Sprint(client.check(t, nodes[0], look(user)).Node, " ", status); !covered[kind] {
			covered[kind], outcomes[user] = true, status
		}
	}
	for user, status := range outcomes {
		for range 2 {
			go func() { ended <- login(user, status) }()
			select {
			case <-opened:
			case got := <-ended:
				t.Fatalf("%s: status %d within the limit", user, got)
			}
		}
		if got := login(user, 0); got != 429 || isBanned(user) {
			t.Errorf("%s: a third attempt got %d, and the ban is %v, want 429 and none", user, got, isBanned(user))
		}
	}
	nodes[1].kill(t)
	for user := range outcomes {
		waitEvery(t, 100*time.Millisecond, "a new owner to know the attempts of "+user, func() bool {
			a := client.check(t, nodes[0], look(user))
			return !a.Degraded && a.Remaining == 0
		})
	}
	close(decide)
	for range 2 * len(outcomes) {
		<-ended
	}
	for user, status := range outcomes {
		waitEvery(t, 100*time.Millisecond, "the outcome for "+user, func() bool {
			got := login(user, 0)
			return status == 200 && got == 200 || status == 401 && got == 429 && isBanned(user)
		})
	}
}
