package policysync

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestLastGoodPoliciesOfPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newNetwork()
		text := func(rate int) string {
			return fmt.Sprintf("{version: 1, policies: {api: {key: [user], limits: [{rate: %d/s}]}}}", rate)
		}
		setFile := func(s *Syncer, rate int) {
			set, err := policy.Parse("limits.yaml", []byte(text(rate)))
			if err == nil {
				err = s.SetOwn(Policies{set, policy.Source{Kind: policy.SourceFile, Revision: uint64(rate)}})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		want := func(s *Syncer, text string, failing bool) {
			t.Helper()
			if now := s.State(); now.Set.Text() != text || (now.Failure != nil) != failing {
				t.Errorf("%s has %q and the failure %v, want %q", s.cfg.Name, now.Set.Text(), now.Failure, text)
			}
		}
		typo := errors.New("typo")
		good, broken, sourceless := c.add(t, "good"), c.add(t, "broken"), c.add(t, "sourceless")
		setFile(good, 1)
		broken.SetFailure(typo)
		broken.Learn(t.Context())
		sourceless.Learn(t.Context())
		want(broken, text(1), true)
		want(sourceless, "", false)

		setFile(good, 3) // a substitute follows newer policies
		time.Sleep(time.Minute)
		want(broken, text(3), true)

		setFile(broken, 2)
		want(broken, text(2), false)
		setFile(good, 9)
		broken.SetFailure(typo) // policies of the node's own source stay
		time.Sleep(time.Minute)
		want(broken, text(2), true)
	})
}
