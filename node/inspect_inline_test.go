package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

func dailyInline(name, key string, count int64) policy.Request {
	return policy.Request{Policy: name, Key: key, Limit: &bucket.Limit{Count: count, Per: 24 * time.Hour, Burst: count}}
}

const hashedKeys = "attributes: {session: {hash: true}}\npolicies: {hidden: {key: [session], limits: [{rate: 1/d}]}}"

func TestInvestigateInlineLimit(t *testing.T) {
	explaining(t, hashedKeys, func(t *testing.T, nodes []*Node) {
		req := dailyInline("exports", "ann", 2)
		req.Attributes = attributes{"tenant": "acme"}
		var d policy.Decision
		for range 4 {
			d = check(t, nodes[0], req)
		}
		check(t, nodes[0], dailyInline("exports", "bob", 9))
		for _, n := range nodes {
			r, text := why(t, n, d, "")
			if r.Key != "ann" || r.Reset != "drossel reset exports ann" || len(r.Now) != 1 || r.Now[0].Used != "2" {
				t.Errorf("why: %s", text)
			}
			for key, want := range map[string]string{"ann": "2 of 2", "bob": "1 of 9", "cy": "0 of 9"} {
				u, err := n.Usage(ctx, policy.Request{Policy: "exports", Key: key})
				if err != nil || len(u.Limits) != 1 || string(u.Limits[0].Used+" of "+u.Limits[0].Limit) != want {
					t.Errorf("usage of %s: %+v, %v; want %s", key, u, err, want)
				}
			}
			for _, name := range []string{"", "exports"} {
				o, err := n.Overview(ctx, name)
				if err != nil || o.Keys[0].Key != "ann" || o.Limits[0].Policy != "exports" || o.Limits[0].Denied == 0 {
					t.Fatalf("overview of %q: %+v, %v", name, o, err)
				}
				if text, _ := json.Marshal(o.WithoutKeys()); strings.Contains(string(text), "ann") {
					t.Errorf("hidden keys are shown: %s", text)
				}
			}
			if c, err := n.Customers().Get(ctx, "ann"); err != nil || len(c.Denials) != 1 {
				t.Errorf("customer: %+v, %v", c, err)
			}
		}
		if _, err := nodes[1].Usage(ctx, policy.Request{Policy: "exprots", Key: "ann"}); !errors.Is(err, policy.ErrUnknownPolicy) {
			t.Errorf("usage of a misspelt name: %v", err)
		}
		if _, err := nodes[1].ForgetKey(ctx, KeyToForget{Policy: "exports", Parts: []string{"ann"}}); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes[1].Why(ctx, d.Denial, ""); !errors.Is(err, ErrUnknownDenial) {
			t.Errorf("after the key was erased: %v", err)
		}
	})
}

func TestSecretInlineKeysAreHidden(t *testing.T) {
	explaining(t, hashedKeys, func(t *testing.T, nodes []*Node) {
		for name, key := range map[string]string{"hidden": "hush", "a": "Bearer hush", "b": "basic hush", "c": "drk_hush"} {
			check(t, nodes[0], dailyInline(name, key, 1))
			r, _ := why(t, nodes[1], check(t, nodes[0], dailyInline(name, key, 1)), "")
			_, invalid := nodes[0].Check(ctx, dailyInline(name, key, -1))
			u, usageErr := nodes[0].Usage(ctx, policy.Request{Policy: name, Key: key})
			o, err := nodes[1].Overview(ctx, "")
			text, _ := json.Marshal([]any{r, u, o})
			isReplaced := name == "hidden" // so its invalid limit does not matter
			if (invalid == nil) != isReplaced || usageErr != nil || err != nil || u.Limits[len(u.Limits)-1].Used != "1" ||
				strings.Contains(string(text), "hush") {
				t.Errorf("%s: %v, %v, %v: %s", name, invalid, usageErr, err, text)
			}
		}
	})
}

func TestInlineNamesAreBounded(t *testing.T) {
	explaining(t, hashedKeys, func(t *testing.T, nodes []*Node) {
		check(t, nodes[0], dailyInline("no label \xff", "ann", 1))
		for i := range 300 {
			check(t, nodes[0], dailyInline(fmt.Sprint(i), "ann", 1))
		}
		s := nodes[0].Stats()
		total, other := s.Policies[len(s.Policies)-1], s.Inline[len(s.Inline)-1]
		if len(s.Inline) != 201 || other.Policy != "(other)" || other.Allowed != 101 || total.Allowed != 301 {
			t.Errorf("%d names, the last %+v, in total %+v", len(s.Inline), other, total)
		}
		if u, err := nodes[1].Usage(ctx, policy.Request{Policy: "299", Key: "ann"}); err != nil || u.Limits[0].Used != "1" {
			t.Errorf("usage under a name that is not counted: %+v, %v", u, err)
		}
	})
}

// The key is busy enough for allowances, leases and repeated denials.
func TestInlineCountChangesUnderLoad(t *testing.T) {
	explaining(t, hashedKeys, func(t *testing.T, nodes []*Node) {
		admitted := 0
		for _, step := range []struct{ count, want int }{{2000, 600}, {700, 700}, {100, 700}, {1000, 1000}} {
			req := dailyInline("plan", "ann", int64(step.count))
			req.Limit.Per *= 100
			for i := range 600 {
				time.Sleep(20 * time.Millisecond)
				if check(t, nodes[i%3], req).Allowed {
					admitted++
				}
			}
			synctest.Wait()
			u, err := nodes[1].Usage(ctx, policy.Request{Policy: "plan", Key: "ann"})
			if admitted != step.want || err != nil || string(u.Limits[0].Limit) != fmt.Sprint(step.count) {
				t.Errorf("%+v: admitted %d so far; usage %+v, %v", step, admitted, u, err)
			}
		}
	})
}
