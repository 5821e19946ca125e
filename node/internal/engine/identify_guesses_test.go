package engine

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func guardedEngine(t *testing.T, guesses string) *Engine {
	return startEngine(t, "api_keys: {invalid: guesses, keys: [{hash: "+policy.HashKey("right").String()+", user: ann}]}\n"+
		"exempt: [{route: /health}]\n"+
		"policies: {api: {key: [user], limits: [{rate: 100/d}]}, guesses: {key: [ip], limits: [{rate: 3/d}]"+guesses+"}}")
}

func withKey(key, ip, route string) policy.Request {
	return policy.Request{Attributes: map[string]string{"api_key": key, "ip": ip, "route": route}}
}

func TestInvalidKeysAreLimitedByAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := guardedEngine(t, "")
		expect := func(req policy.Request, allowed bool, by policy.DecidedBy, name string) policy.Decision {
			t.Helper()
			d := check(t, e, req)
			if d.Allowed != allowed || d.DecidedBy != by || d.Policy != name {
				t.Errorf("%v: %+v, want allowed %v by %v of %q", req.Attributes, d, allowed, by, name)
			}
			d.Denial = policy.Decision{}.Denial
			return d
		}
		for range 5 {
			expect(withKey("right", "2001:db8::1", "/"), true, policy.Owner, "api")
		}
		expect(withKey("wrong", "2001:db8::2", "/"), false, policy.InvalidAPIKey, "")
		expect(withKey("wrong", "2001:db8::3", "/health"), true, policy.Exempt, "")
		expect(withKey("other", "2001:db8::4", "/"), false, policy.InvalidAPIKey, "")

		right := expect(withKey("right", "2001:db8::5", "/"), false, policy.Owner, "guesses")
		if wrong := expect(withKey("wrong", "2001:db8::5", "/"), false, policy.Owner, "guesses"); right != wrong {
			t.Errorf("a valid key gets %+v, and an invalid one %+v", right, wrong)
		}
		ctx, owner := policy.WithIdentity(t.Context())
		req, d := withKey("right", "2001:db8::5", "/health"), policy.Decision{}
		if err := e.Check(ctx, &req, &d); err != nil || !d.Allowed || owner.User != "" {
			t.Errorf("an exempt route: %+v, %v, for the user %q", d, err, owner.User)
		}
		res, err := e.Reserve(t.Context(), policy.ReserveRequest{Request: withKey("right", "2001:db8::5", "/")})
		together := e.CheckTogether(t.Context(), []policy.Request{withKey("right", "2001:db8::5", "/")})
		batch := e.CheckBatch(t.Context(), []policy.Request{withKey("right", "2001:db8::5", "/")})
		for _, d := range []policy.Decision{res.Decision, together[0].Decision, batch[0].Decision} {
			if d.Allowed || d.Policy != "guesses" || err != nil {
				t.Errorf("another entry point: %+v, %v", d, err)
			}
		}
		expect(withKey("right", "2001:db8:1::1", "/"), true, policy.Owner, "api")
		expect(withKey("right", "", "/"), false, policy.MissingKey, "guesses")
	})
}

func TestGuessesWithoutAddressMayBeSkipped(t *testing.T) {
	if d := check(t, guardedEngine(t, ", on_missing: skip"), withKey("right", "", "/")); !d.Allowed {
		t.Errorf("%+v", d)
	}
}

func TestValidKeyDoesNotOvertakeEarlierGuesses(t *testing.T) {
	for _, c := range []struct {
		earlier policy.KeyVerdict
		allowed int
	}{{policy.KeyUnknown, 3}, {policy.KeyValid, 11}} {
		synctest.Test(t, func(t *testing.T) {
			e, answers := guardedEngine(t, ""), make(chan bool)
			guess := func(v policy.KeyVerdict, takes time.Duration) {
				answers <- e.Identity.GuardAPIKey(t.Context(), map[string]string{"ip": "192.0.2.1"}, func() policy.KeyVerdict {
					time.Sleep(takes)
					return v
				}).Allowed
			}
			for range 10 {
				go guess(c.earlier, time.Millisecond)
			}
			synctest.Wait()
			go guess(policy.KeyValid, 0)
			allowed := 0
			for range 11 {
				if <-answers {
					allowed++
				}
			}
			if allowed != c.allowed {
				t.Errorf("after ten keys that are %v, %d verdicts were revealed, want %d", c.earlier, allowed, c.allowed)
			}
		})
	}
}

func TestKeyInBasicCredentials(t *testing.T) {
	basic := func(text string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(text)) }
	e := startEngine(t, fmt.Sprintf("api_keys: {keys: [{hash: %v, user: ann}, {hash: %x, user: bob}]}\n"+
		"policies: {api: {key: [api_key], limits: [{rate: 10/d}]}}", policy.HashKey("right"), sha256.Sum256([]byte(basic("as:sent")))))
	for _, c := range []struct {
		text      string
		remaining int64
	}{{"right", 9}, {basic("right:"), 8}, {basic("ann:right"), 7}, {basic("ann:wrong"), 0}, {basic("as:sent"), 9}} {
		if d := check(t, e, withKey(c.text, "", "")); d.Remaining != c.remaining || d.Allowed != (c.remaining > 0) {
			t.Errorf("%s: %+v, want %d remaining", c.text, d, c.remaining)
		}
	}
}

func TestGuesserIsBannedWhateverItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, key := range []string{"right", "wrong"} {
			e := guardedEngine(t, ", block_for: 48h")
			for range 3 {
				check(t, e, withKey("wrong", "192.0.2.1", "/"))
			}
			if d := check(t, e, withKey(key, "192.0.2.1", "/")); d.Refusal != policy.Banned || d.RetryAfter != 48*time.Hour {
				t.Errorf("the %s key: %+v, want a ban", key, d)
			}
		}
	})
}
