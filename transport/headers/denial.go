package headers

import (
	"net/http"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// ContentType is the media type of a denial's body.
const ContentType = "application/problem+json"

// DenialField is the header that carries the ID of a denial, which drossel why can explain.
const DenialField = "X-RateLimit-Denial"

// A Denial is the response to a denied request, apart from the rate limit headers of Fields.
type Denial struct {
	// Status is normally 429. It is 401 for an invalid API key, 403 for a suspended customer, and 503
	// if the client is not at fault because the limiter is unreachable or the backend is unavailable.
	Status int
	// RetryAfter is the value of Retry-After: seconds, rounded up and at least 1. It is empty if
	// waiting cannot help.
	RetryAfter string
	// Authenticate is the value of WWW-Authenticate, which status 401 requires. It is otherwise
	// empty.
	Authenticate string
	// ID is the value of DenialField, or empty if the decision has no ID.
	ID string
	// Body is a problem document of type ContentType. It names the limits that denied the request.
	Body []byte
}

// Deny returns the response for the decisions of one request, of which at least one is a denial.
func Deny(ds ...policy.Decision) Denial {
	p := problem{
		Type:   problemTypes + "quota-exceeded",
		Title:  "Too many requests",
		Status: http.StatusTooManyRequests,
		Detail: "The quota is used up for now.",
	}
	p.ViolatedPolicies = make([]string, 0, 4)
	denied := make([]*policy.Decision, 0, 4)
	decided := false // some denial is not a fallback after a timeout
	for i := range ds {
		if d := &ds[i]; !d.Allowed {
			denied = append(denied, d)
			decided = decided || d.DecidedBy != policy.Timeout
		}
	}
	for _, d := range denied {
		name := policy.ShownLimitName(d.Policy, limitName(d))
		isViolation := d.DecidedBy != policy.Timeout && d.DecidedBy != policy.Blocked && !IsUnavailable(d.Refusal)
		if isViolation && !slices.Contains(p.ViolatedPolicies, name) {
			p.ViolatedPolicies = append(p.ViolatedPolicies, name)
		}
	}
	i := slices.IndexFunc(denied, rejectsSender)
	if i >= 0 {
		if denied[i].DecidedBy == policy.Suspended {
			return denySuspended(denied[i].Denial.String())
		}
		return denyAPIKey(denied[i].Denial.String())
	}
	if !decided {
		p.setUnavailable()
		p.Detail = "The quota cannot be checked right now."
	}
	primary := tightest(denied)
	id := ""
	if primary != nil {
		id = primary.Denial.String()
		p.Denial = id
		p.setRefusal(primary.Refusal)
	}
	out := Denial{Status: p.Status, RetryAfter: retryAfter(primary), ID: id}
	switch {
	case primary == nil:
	case primary.DecidedBy == policy.Blocked:
		p.Detail = "Requests from this address are blocked."
	case primary.DecidedBy == policy.MissingKey:
		p.Detail = "The request is missing the key that its quota is counted by, and waiting does not help."
	case primary.Never && primary.Refusal != policy.OutOfCredits:
		p.Detail = "The quota does not cover this request, and waiting does not help."
	}
	out.Body = p.encode()
	return out
}

// DenialValues returns the RetryAfter and ID of Deny, for callers that send no body.
func DenialValues(ds ...policy.Decision) (retry, id string) {
	var primary *policy.Decision
	for i := range ds {
		switch d := &ds[i]; {
		case d.Allowed:
		case rejectsSender(d):
			return "", d.Denial.String()
		case primary == nil || isTighter(d, primary):
			primary = d
		}
	}
	if primary != nil {
		id = primary.Denial.String()
	}
	return retryAfter(primary), id
}

// retryAfter returns the value of Retry-After for the tightest denial, which may be nil.
func retryAfter(d *policy.Decision) string {
	switch {
	case d == nil:
		return "1"
	case d.DecidedBy == policy.MissingKey || d.Never:
		return ""
	}
	return decimal(max(1, ceilSeconds(d.RetryAfter)))
}

func (p *problem) setUnavailable() {
	p.Type = problemTypes + "temporary-reduced-capacity"
	p.Title, p.Status = "Not enough capacity", http.StatusServiceUnavailable
}

func (p *problem) setRefusal(r policy.Refusal) {
	if reason := Reason(r); reason != "" {
		p.Refusal, p.Detail = r.String(), "The request is refused: "+reason+"."
	}
	if IsUnavailable(r) {
		p.setUnavailable()
	}
}

// rejectsSender reports whether a request was denied for who sent it, whatever its limits.
func rejectsSender(d *policy.Decision) bool {
	return d.DecidedBy == policy.InvalidAPIKey || d.DecidedBy == policy.Suspended
}

func denySuspended(id string) Denial {
	p := problem{
		Type: "about:blank", Title: "Forbidden", Status: http.StatusForbidden,
		Detail: "The account is suspended.", Denial: id,
	}
	return Denial{Status: p.Status, ID: id, Body: p.encode()}
}

// denyAPIKey returns the response for an invalid API key. It gives no reason, so that someone who
// has stolen a key does not learn that it works from another address.
func denyAPIKey(id string) Denial {
	p := problem{
		Type: "about:blank", Title: "Unauthorized", Status: http.StatusUnauthorized,
		Detail: "The request has no valid API key.", Denial: id,
	}
	return Denial{Status: p.Status, Authenticate: `Bearer realm="api"`, ID: id, Body: p.encode()}
}

// Write writes the denial's headers, status and body. A non-zero status replaces d.Status.
func (d Denial) Write(w http.ResponseWriter, status int) {
	h := w.Header()
	values := []string{d.RetryAfter, ContentType, "no-store"} // one allocation for three headers
	if d.RetryAfter != "" {
		h["Retry-After"] = values[0:1:1]
	}
	if d.Authenticate != "" {
		h.Set("WWW-Authenticate", d.Authenticate)
	}
	if d.ID != "" {
		h.Set(DenialField, d.ID)
	}
	h["Content-Type"] = values[1:2:2]
	h["Cache-Control"] = values[2:3:3]
	if status == 0 {
		status = d.Status
	}
	w.WriteHeader(status)
	_, _ = w.Write(d.Body) // fails only if the client has disconnected
}

var reasons = map[policy.Refusal]string{
	policy.ClientOverloaded: "the server is overloaded",

	policy.WaitTooLong:   "the wait would be too long",
	policy.QueueFull:     "too many requests are waiting",
	policy.KeptBack:      "the rest of the quota is reserved for higher tiers",
	policy.BackendFull:   "the service is at its capacity",
	policy.BackendFails:  "the service is failing and needs time to recover",
	policy.BreakerByHand: "an operator has paused the service",
	policy.Banned:        "a limit was exceeded, so requests are blocked for a while",
	policy.OutOfCredits:  "the prepaid balance does not cover it",
	policy.Paused:        "such requests are paused for a while",
	policy.Reserved:      "requests in flight have reserved the rest of the budget",
}

// Reason describes r for clients, as a lower-case clause. It returns "" for NoRefusal and for
// refusals that only newer versions know.
func Reason(r policy.Refusal) string { return reasons[r] }

// IsUnavailable reports whether r is due to the state of the backend, and not to the client's
// usage.
func IsUnavailable(r policy.Refusal) bool {
	return r == policy.BackendFull || r == policy.BackendFails || r == policy.BreakerByHand || r == policy.ClientOverloaded
}
