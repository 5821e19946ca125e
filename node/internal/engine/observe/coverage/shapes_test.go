package coverage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// requestOf returns a request with the attributes "name=value ...".
func requestOf(text string) *policy.Request {
	req := &policy.Request{Attributes: make(map[string]string), SkipMissing: strings.Contains(text, "descriptor=")}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		req.Attributes[name] = value
	}
	return req
}

// withConditions returns the policies p0, p1 and so on.
func withConditions(conditions ...string) string {
	var text strings.Builder
	for i, c := range conditions {
		fmt.Fprintf(&text, "  p%d: {when: {%s}, key: [], limits: {requests: 1/s}}\n", i, c)
	}
	return text.String()
}

func summarize(t *testing.T, nodes ...*Watcher) string {
	t.Helper()
	gather := func(suspects []Need) map[string]Report {
		reports := make(map[string]Report)
		for i, w := range nodes {
			reports[fmt.Sprint(i)] = w.Report(suspects)
		}
		return reports
	}
	suspects := Suspects(gather(nil))
	var all []string
	for _, g := range Gaps(nodes[0].set.Policies, "", suspects, gather(suspects)) {
		all = append(all, map[bool]string{false: "warning", true: "note"}[g.MayBeIntended]+" "+g.Policy+" "+g.Name)
		if strings.Contains(fmt.Sprint(g), "private") {
			t.Errorf("a request's value is shown: %v", g)
		}
	}
	return strings.Join(all, "; ")
}

// TestFindings sends each kind of request to another node.
func TestFindings(t *testing.T) {
	for _, c := range []struct{ name, conditions, requests, want string }{
		{"idle host beside a busy one", "host: a; host: b", "host=a", ""},
		{"unknown host beside a known one", "host: a; host: b", "host=a; host=private", "note p0 host"},
		{"no known host", "route: /login; host: a", "host=private route=/", "warning p1 host"},
		{"no known host, but limited", "ip: present; host: a", "ip=1 host=private", ""}, // the doctor notes that p1 is idle
		{"idle route, but limited", "ip: present; route: /login", "ip=1 route=/private", ""},
		{"query beside other limits", "ip: present; path: /a", "ip=1 path=/a; ip=1 path=/a?private", "warning p1 path"},
		{"a second Envoy", "domain: a", "domain=a descriptor=k; domain=b descriptor=k", "warning p0 domain"},
		{"idle domain", "domain: a; domain: b", "domain=a descriptor=k", ""},
		{"a customer's domain", "domain: a", "domain=private", "note p0 domain"},
		{"value without a rule", "descriptor: user; descriptor: k, k: a", "descriptor=k k=private", "note p1 k"},
		{"descriptor without a rule", "descriptor: a", "descriptor=a; descriptor=b", "note p0 descriptor"},
		{"condition in two descriptors", "a: present, b: present", "descriptor=a a=1; descriptor=b b=1", "warning p0 "},
		{"only the proxy has traffic", "upstream: ai; host: a", "upstream=ai", ""},
		{"no login yet", "ip: present; action: login", "ip=1", "note p1 action"},
		{"only anonymous requests", "user: present", "user_agent=private", "note p0 user"},
		{"similar name", "ip: present; tier: gold", "ip=1 X-Tier=private", "warning p1 tier"},
	} {
		var nodes []*Watcher
		for request := range strings.SplitSeq(c.requests, ";") {
			w := watching(t, withConditions(strings.Split(c.conditions, ";")...))
			for range minMisses {
				w.Check(requestOf(request))
			}
			nodes = append(nodes, w)
		}
		if got := summarize(t, nodes...); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestNearestOfManyPolicies(t *testing.T) {
	var conditions []string
	for i := range 1000 {
		conditions = append(conditions, fmt.Sprintf("domain: edge, descriptor: k%d", i))
	}
	w := watching(t, withConditions(conditions...))
	req := requestOf("domain=prod descriptor=k999")
	const want = "warning p999 domain"
	for i := range 20 {
		w.Check(req)
		if got := summarize(t, w); got != want && (got != "" || i == 19) {
			t.Fatalf("after %d requests: %q, want %q", i+1, got, want)
		}
	}
	if n := testing.AllocsPerRun(20, func() { w.Check(req) }); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
	for range missesCountFor {
		w.Tick()
	}
	if got := summarize(t, w); got != "" {
		t.Errorf("%q has not expired", got)
	}
}

func TestShapesAreBounded(t *testing.T) {
	w := watching(t, withConditions("domain: edge"))
	for i := range 2 * maxShapes {
		w.Check(requestOf(fmt.Sprint("descriptor=k domain=", i, strings.Repeat("x", 1000))))
	}
	if all := w.Report(nil).Mismatches; len(all) != maxShapes || len(all[0].Shape) > 200 {
		t.Errorf("%d shapes, such as %q", len(all), all[0].Shape)
	}
}
