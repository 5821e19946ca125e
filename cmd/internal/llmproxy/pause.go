package llmproxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/llm"
)

const (
	// maxPause bounds the harm of a 429 that is misjudged. A provider that needs longer asks again.
	maxPause = time.Minute
	// maxOrdinaryBody is the largest request whose size is not suspected of causing a 429.
	maxOrdinaryBody = 16 << 10
	maxErrorBody    = 16 << 10
)

// A pausableCall is a call whose 429 may concern all calls of its model. The zero value is no such call.
type pausableCall struct {
	model   string
	isLarge bool
}

// pausableCallOf leaves out the calls for which providers have separate limits: those that count tokens,
// or ask for a service tier, a medium, a hosted tool or a second model.
func pausableCallOf(in llm.Intent) pausableCall {
	if in.Expected.ServiceTier == "us" { // a region, which only has the prices of a tier
		in.Expected.ServiceTier = ""
	}
	if !in.UsesTokens || len(in.Models) != 1 || in.Expected != (policy.Served{}) {
		return pausableCall{}
	}
	return pausableCall{model: in.Models[0], isLarge: len(in.Body) > maxOrdinaryBody}
}

// sharePause pauses the upstream and model of a 429 for all tenants, if the policies ask for that.
func (f *forwarder) sharePause(ctx context.Context, ex *exchange, res *http.Response) {
	cfg := &ex.proxy.cfg
	set := cfg.Keys.Policies()
	name := set.LLMProxy().Pause
	if name == "" || ex.pausable.model == "" {
		return
	}
	if named, err := set.Policy(cfg.Policy); err == nil && named.Name != name && !slices.Contains(named.Together(), name) {
		f.log.Warn("an upstream has answered 429, but the policy to pause does not decide its calls: "+
			"add it to the with of --llm-policy", "policy", name)
		return
	}
	start, _ := io.ReadAll(io.LimitReader(res.Body, maxErrorBody)) // an error recurs when the rest is read
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), res.Body), res.Body}
	wait := min(statedWait(res.Header, start), maxPause)
	if wait <= 0 || !ex.pausable.concernsAll(res.Header, start) {
		return
	}
	req := policy.Request{Policy: name, Attributes: map[string]string{"upstream": f.Name, "model": ex.pausable.model}}
	if _, err := cfg.Pauser.Pause(context.WithoutCancel(ctx), req, wait); err != nil {
		f.log.Warn("an upstream has asked for a pause, which was not applied", "upstream", f.Name, "error", err)
	}
}

var (
	retryDelay     = regexp.MustCompile(`"retryDelay"\s*:\s*"([0-9.]+s)"`) // Gemini sends no header
	blamesRequest  = regexp.MustCompile(`(?i)too[ _](large|long)|long context|fast mode|per[ -]user|end[ -]user`)
	mentionsTokens = regexp.MustCompile(`(?i)token`)
)

// statedWait returns how long a 429 asks to wait, or at most 0. The reset headers do not count, because
// they say when a limit is unused again.
func statedWait(h http.Header, body []byte) time.Duration {
	texts := []string{h.Get("Retry-After-Ms") + "ms", h.Get("Retry-After") + "s"}
	if found := retryDelay.FindSubmatch(body); found != nil {
		texts = append(texts, string(found[1]))
	}
	for _, text := range texts {
		if wait, err := time.ParseDuration(text); err == nil {
			return wait
		}
	}
	at, _ := http.ParseTime(h.Get("Retry-After")) // the zero time is in the past
	if now, err := http.ParseTime(h.Get("Date")); err == nil {
		return at.Sub(now)
	}
	return time.Until(at)
}

// accountLimits are the headers with the size of a limit of the provider's account, and what remains of it.
var accountLimits = [][2]string{
	{"X-Ratelimit-Limit-Requests", "X-Ratelimit-Remaining-Requests"},
	{"X-Ratelimit-Limit-Tokens", "X-Ratelimit-Remaining-Tokens"},
	{"Anthropic-Ratelimit-Requests-Limit", "Anthropic-Ratelimit-Requests-Remaining"},
	{"Anthropic-Ratelimit-Input-Tokens-Limit", "Anthropic-Ratelimit-Input-Tokens-Remaining"},
	{"Anthropic-Ratelimit-Output-Tokens-Limit", "Anthropic-Ratelimit-Output-Tokens-Remaining"},
}

// concernsAll reports whether the provider would also refuse the calls of other tenants. In doubt it does
// not: then they get their own 429.
func (c pausableCall) concernsAll(h http.Header, body []byte) bool {
	if h.Get("X-Should-Retry") == "false" || blamesRequest.Match(body) {
		return false
	}
	hasLevels := false
	for _, names := range accountLimits {
		limit, _ := strconv.ParseUint(h.Get(names[0]), 10, 64) // without it, only 0 counts as used up
		remaining, err := strconv.ParseUint(h.Get(names[1]), 10, 64)
		if err == nil && remaining <= limit/20 {
			return true
		}
		hasLevels = hasLevels || err == nil
	}
	return !hasLevels && !c.isLarge && !mentionsTokens.Match(body)
}
