package strict_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// rights are the words that give a user of Redis the rights that the manual names, and no other.
func rights(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile("../../cmd/drossel/docs/guides/strict-limits.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(text), "\n### Redis ACL\n")
	section, _, _ = strings.Cut(section, "\n## ")
	words := []string{"ACL", "SETUSER", "limiter", "reset", "on", ">secret", "~drossel:*"}
	for _, names := range regexp.MustCompile("`([A-Z| ]+)`").FindAllStringSubmatch(section, -1) {
		for _, name := range strings.Fields(names[1]) {
			words = append(words, "+"+strings.ToLower(name))
		}
	}
	if !found || len(words) < 20 {
		t.Fatalf("the manual names no rights: %v", words)
	}
	return words
}

// TestRights: a user with exactly the rights that the manual names can do all, in another database too. TestCluster has the same of a cluster.
func TestRights(t *testing.T) {
	s := newServer(t).start()
	tell(t, s.admin(), rights(t)...)
	c := open(t, strings.Replace(s.url(), "unix://", "unix://limiter:secret@", 1)+"?db=1")
	if left := answered(t, c, 1, redis.Take, 3).Decision.Remaining; left != 7 {
		t.Errorf("%d are left", left)
	}
	for _, dry := range []bool{true, false} {
		if counted, err := c.Forget(t.Context(), asked(1, redis.Look, 0), dry); !counted || err != nil {
			t.Errorf("forgotten (dry: %v): %v, %v", dry, counted, err)
		}
	}
	if left := answered(t, c, 1, redis.Look, 0).Decision.Remaining; left != 10 {
		t.Errorf("%d are left of a key that was forgotten, want 10", left)
	}
}
