package access

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// resetLog records who has reset a key.
type resetLog struct {
	door.Limiter
	door.Pauser
	who []Who
}

func (l *resetLog) Reset(ctx context.Context, _ policy.ResetRequest) (policy.ResetResult, error) {
	l.who = append(l.who, WhoOf(ctx))
	return policy.ResetResult{}, nil
}

func TestResetNeedsPermission(t *testing.T) {
	book := new(Book).With([]Record{
		record(t, "drossel_admin", Token{Role: Admin}), record(t, "drossel_read", Token{Role: Read}),
		record(t, "drossel_check", Token{Role: Check, Policies: []string{"shop-*"}}),
		record(t, "drossel_shop", Token{Role: Check, Policies: []string{"shop-*"}, Reset: true}),
		record(t, "drossel_any", Token{Role: Check, Reset: true}),
		record(t, "drossel_over", Token{Role: Check, Reset: true, Ends: time.Now().Add(-time.Hour)}),
	})
	g := New(Config{Now: time.Now, Book: func() *Book { return book }})
	all := g.Hook(Door{Free: []Role{Check}})
	checksOnly := g.Hook(Door{Loopback: true, Serves: func(needed Role) bool { return needed == Check }})
	for _, tt := range []struct {
		hook          door.Authenticate
		token, policy string
		want          error
	}{
		{all, "drossel_admin", "api", nil},
		{all, "drossel_shop", "shop-login", nil},
		{all, "drossel_any", "api", nil},
		{checksOnly, "drossel_shop", "shop-login", nil},
		{all, "drossel_shop", "api", door.ErrForbidden},
		{all, "drossel_shop", "", door.ErrForbidden},
		{all, "drossel_any", ratePolicy, policy.ErrInvalid},
		{all, "drossel_check", "shop-login", door.ErrForbidden},
		{all, "drossel_read", "api", door.ErrForbidden},
		{all, "drossel_over", "api", door.ErrUnauthenticated},
		{all, "", "api", door.ErrUnauthenticated},
		{checksOnly, "", "api", door.ErrForbidden},
	} {
		for _, method := range []string{"POST " + resetPath, resetMethod} {
			var log resetLog
			ctx, err := tt.hook(t.Context(), call(method, away, tt.token, nil))
			if err == nil {
				_, err = Changes{&log}.Reset(ctx, policy.ResetRequest{Policy: tt.policy})
			}
			if !errors.Is(err, tt.want) || (len(log.who) == 1 && log.who[0].Address == away) != (tt.want == nil) {
				t.Errorf("%s by %q of %q: got %v and resets by %v, want %v", method, tt.token, tt.policy, err, log.who, tt.want)
			}
		}
	}
	if _, err := all(t.Context(), call("POST /v1/keys/forget", away, "drossel_any", nil)); !errors.Is(err, door.ErrForbidden) {
		t.Errorf("another admin call got %v", err)
	}
	if err := (&Token{Name: "a", Role: Read, Reset: true}).Validate(); !errors.Is(err, ErrToken) {
		t.Errorf("a reader that may reset got %v", err)
	}
}
