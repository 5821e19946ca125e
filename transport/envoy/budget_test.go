package envoy

import (
	"testing"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
)

// TestTokenBudget: a gateway to language models looks before a request whether anything is left, and charges the tokens when its response has ended. What was used is
// booked whether it fits or not, and then the next request is denied.
func TestTokenBudget(t *testing.T) {
	onNode(t, `
  day: {when: {domain: llm, descriptor: team}, key: [team], cost: {after: true}, limits: [{rate: 2500/day, algorithm: fixed_window}]}
  model: {when: {domain: llm, descriptor: "team,model"}, key: [team, model], cost: {after: true}, limits: [{rate: 600/min}]}
  calls: {when: {domain: llm, descriptor: caller}, key: [caller], limits: [{rate: 5/min, algorithm: fixed_window}]}
`, func(t *testing.T, s *Service) {
		look := func(team, model string) rls.RateLimitResponse_Code {
			code, _ := ask(t, s, "llm", hitting(described("team", team), 0), hitting(described("team", team, "model", model), 0), described("caller", team))
			return code
		}
		charge := func(team, model string, tokens int64) {
			t.Helper()
			if code, out := ask(t, s, "llm", hitting(described("team", team), tokens), hitting(described("team", team, "model", model), tokens)); code != pass {
				t.Errorf("a charge of %d: %v", tokens, out)
			}
		}
		calls := func(team string) uint32 {
			_, out := ask(t, s, "llm", hitting(described("caller", team), 0))
			return out.GetStatuses()[0].GetLimitRemaining()
		}

		for i, want := range []rls.RateLimitResponse_Code{pass, pass, over, over} { // 350 and 350 of 600
			if code := look("red", "large"); code != want {
				t.Errorf("request %d: %v, want %v", i+1, code, want)
			}
			if want == pass {
				charge("red", "large", 350)
			}
		}
		if left := calls("red"); left != 3 {
			t.Errorf("the caller has %d calls left, want 3: those that are denied take none", left)
		}
		if code := look("red", "small"); code != pass {
			t.Errorf("another model: %v", code)
		}
		later(11 * time.Second) // 100 are owed, and 10 flow in each second
		if code := look("red", "large"); code != pass {
			t.Errorf("when the debt is paid: %v", code)
		}

		charge("blue", "large", 9000) // one response above all limits
		for _, after := range []time.Duration{0, 10 * time.Minute} {
			later(after)
			if code := look("blue", "small"); code != over {
				t.Errorf("%v after a response of 9,000 tokens of 2,500 a day: %v", after, code)
			}
		}
	})
}

// TestChargesAtOnce: streams that end at the same time are all booked, also when the budget is gone already.
func TestChargesAtOnce(t *testing.T) {
	onNode(t, `  day: {when: {domain: llm}, key: [team], cost: {after: true}, limits: [{rate: 1000/min}]}`, func(t *testing.T, s *Service) {
		for range 4 { // all may begin, for nothing is charged yet
			if code, out := ask(t, s, "llm", hitting(described("team", "red"), 0)); code != pass {
				t.Errorf("%v", out)
			}
		}
		for i, want := range []rls.RateLimitResponse_Code{pass, pass, pass, over} { // Envoy ignores these answers
			if code, out := ask(t, s, "llm", hitting(described("team", "red"), 450)); code != want {
				t.Errorf("charge %d: %v", i+1, out)
			}
		}
		for _, after := range []struct {
			wait time.Duration
			want rls.RateLimitResponse_Code
		}{{47 * time.Second, over}, {2 * time.Second, pass}} { // 800 are owed, which takes 48 s
			later(after.wait)
			if code, out := ask(t, s, "llm", hitting(described("team", "red"), 0)); code != after.want {
				t.Errorf("%v later: %v, want %v", after.wait, out, after.want)
			}
		}
	})
}
