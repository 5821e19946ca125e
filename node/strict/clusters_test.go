package strict_test

import (
	"strings"
	"testing"
)

func TestOtherSecrets(t *testing.T) {
	s := newServer(t).start()
	tell(t, s.admin(), rights(t)...)
	tell(t, s.admin(), "HSET", "drossel:clusters", "expired", "1")
	for _, step := range []struct {
		fingerprint string
		want        int
	}{{"a", 0}, {"a", 0}, {"b", 1}, {"a", 1}} {
		c := open(t, strings.Replace(s.url(), "unix://", "unix://limiter:secret@", 1))
		c.Announce(step.fingerprint)
		if found := c.Inspect(t.Context())[0]; found.Error != "" || found.OtherSecrets != step.want {
			t.Errorf("%+v: %+v", step, found)
		}
	}
}
