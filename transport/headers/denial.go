package headers

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// problem is the body of a denial: RFC 9457 with the types and the member of draft-ietf-httpapi-ratelimit-headers-11.
type problem struct {
	Type             string   `json:"type"`
	Title            string   `json:"title"`
	Status           int      `json:"status"`
	Detail           string   `json:"detail"`
	ViolatedPolicies []string `json:"violated-policies,omitempty"`
	Refusal          string   `json:"refusal,omitempty"`
	Denial           string   `json:"denial,omitempty"`
}

const problemTypes = "https://iana.org/assignments/http-problem-types#"

// ContentType is that of the body of a denial.
const ContentType = "application/problem+json"

// DenialField has the ID of a denial, by which drossel why explains it.
const DenialField = "X-RateLimit-Denial"

// Denial is how a denied request is answered, beside the Fields.
type Denial struct {
	// Status is 429; 401 if the request's API key does not count, or 503 if nobody could be asked or the backend takes no more: the client has done nothing wrong then.
	Status int
	// RetryAfter is the field of that name: whole seconds, rounded up, at least 1; "" if no wait can help.
	RetryAfter string
	// Authenticate is the field WWW-Authenticate, which a status of 401 needs; "" for another.
	Authenticate string
	// ID is the value of DenialField; "" if the decision has none.
	ID string
	// Body is of ContentType. It names the limits that denied.
	Body []byte
}

// Deny returns the denial of a request, given what its limits said: one or several decisions of which at least one denies.
func Deny(ds ...policy.Decision) Denial {
	p := problem{
		Type:   problemTypes + "quota-exceeded",
		Title:  "Too many requests",
		Status: http.StatusTooManyRequests,
		Detail: "The quota is used up for now.",
	}
	var denied []*policy.Decision
	asked := false // somebody was
	for i := range ds {
		if d := &ds[i]; !d.Allowed {
			denied = append(denied, d)
			asked = asked || d.DecidedBy != policy.Timeout
		}
	}
	for _, d := range denied {
		if name := limitName(d); d.DecidedBy != policy.Timeout && !IsUnavailable(d.Refusal) && !slices.Contains(p.ViolatedPolicies, name) {
			p.ViolatedPolicies = append(p.ViolatedPolicies, name)
		}
	}
	if i := slices.IndexFunc(denied, func(d *policy.Decision) bool { return d.DecidedBy == policy.InvalidAPIKey }); i >= 0 {
		return denyKey(denied[i].Denial.String())
	}
	if !asked {
		p.setUnavailable()
		p.Detail = "The quota cannot be looked up for now."
	}
	one := mostPressing(denied)
	if one != nil {
		p.Denial = one.Denial.String()
		p.setRefusal(one.Refusal)
	}
	out := Denial{Status: p.Status, RetryAfter: retryAfter(one), ID: p.Denial}
	switch {
	case one == nil:
	case one.DecidedBy == policy.MissingKey:
		p.Detail = "The request lacks what its quota is counted by, and waiting does not help."
	case one.Never:
		p.Detail = "The quota does not cover this request, and waiting does not help."
	}
	body, err := json.Marshal(p)
	if err != nil { // strings and a number can always be encoded
		body = nil
	}
	out.Body = body
	return out
}

// DenialValues returns the RetryAfter and ID of Deny, for callers that send no body.
func DenialValues(ds ...policy.Decision) (retry, id string) {
	var one *policy.Decision
	for i := range ds {
		switch d := &ds[i]; {
		case d.Allowed:
		case d.DecidedBy == policy.InvalidAPIKey:
			return "", d.Denial.String()
		case one == nil || presses(d, one):
			one = d
		}
	}
	if one != nil {
		id = one.Denial.String()
	}
	return retryAfter(one), id
}

// retryAfter returns the value of Retry-After for the most pressing denial, which may be nil.
func retryAfter(d *policy.Decision) string {
	switch {
	case d == nil:
		return "1"
	case d.DecidedBy == policy.MissingKey || d.Never:
		return ""
	}
	return decimal(max(1, wholeSeconds(d.RetryAfter)))
}

func (p *problem) setUnavailable() {
	p.Type, p.Title, p.Status = problemTypes+"temporary-reduced-capacity", "Not enough capacity", http.StatusServiceUnavailable
}

func (p *problem) setRefusal(r policy.Refusal) {
	if reason := Reason(r); reason != "" {
		p.Refusal, p.Detail = r.String(), "The request is refused: "+reason+"."
	}
	if IsUnavailable(r) {
		p.setUnavailable()
	}
}

// denyKey is the answer to a request whose API key does not count. It does not say why: who has found a key need not know that it counts elsewhere.
func denyKey(id string) Denial {
	p := problem{Type: "about:blank", Title: "Unauthorized", Status: http.StatusUnauthorized, Detail: "The request has no valid API key.", Denial: id}
	body, _ := json.Marshal(p) // strings and a number can always be encoded
	return Denial{Status: p.Status, Authenticate: `Bearer realm="api"`, ID: id, Body: body}
}

// Write sets the fields of a denial, and answers with its status, or with another if that is not 0, and its body.
func (d Denial) Write(w http.ResponseWriter, status int) {
	h := w.Header()
	if d.RetryAfter != "" {
		h.Set("Retry-After", d.RetryAfter)
	}
	if d.Authenticate != "" {
		h.Set("WWW-Authenticate", d.Authenticate)
	}
	if d.ID != "" {
		h.Set(DenialField, d.ID)
	}
	h.Set("Content-Type", ContentType)
	h.Set("Cache-Control", "no-store")
	if status == 0 {
		status = d.Status
	}
	w.WriteHeader(status)
	_, _ = w.Write(d.Body) // it fails if the client has hung up, and then there is nobody to tell
}
