package coverage

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// knownHost is met by a request with a host that some policy expects.
var knownHost = Need{Kind: Match, Name: "host"}

// A Mismatch is a shape of requests that match no policy, or that narrowly miss one.
type Mismatch struct {
	Shape   string // in words
	Limited bool   // other policies apply
	Nearest Difference
	Samples int
	Age     int64 // of the last sample
}

// A shape is the evidence about the requests with the same attribute names and Envoy domain.
type shape struct {
	Mismatch
	seenAt   int64
	compared int // the number of comparisons with policies, which take turns
}

type shapeID struct {
	hash    uint64
	limited bool
}

var shapeSeed = maphash.MakeSeed()

func hashShape(req *policy.Request) (hash uint64) {
	if isDescriptor(req) {
		return maphash.String(shapeSeed, req.Attributes[domain]) + 3*maphash.String(shapeSeed, req.Attributes[descriptor])
	}
	for name, value := range req.Attributes {
		if isInShape(name, value) {
			hash += maphash.String(shapeSeed, name)
		}
	}
	return hash
}

func isInShape(name, value string) bool {
	return value != "" && name != "route_path" && name != "route_local" && name != secretsAttribute
}

func describeShape(req *policy.Request) string {
	if isDescriptor(req) {
		return fmt.Sprintf("Envoy's descriptors with the domain %.*q and the keys %s",
			maxNameBytes, req.Attributes[domain], quoted(strings.Split(req.Attributes[descriptor], ",")))
	}
	var names []string
	for name, value := range req.Attributes {
		if isInShape(name, value) {
			names = append(names, name)
		}
	}
	if names == nil {
		return "Requests without attributes"
	}
	slices.Sort(names)
	return "Requests with the attributes " + quoted(names)
}

// noteShape looks for the nearest policy that a request does not match. applying are those that decide it.
func (w *Watcher) noteShape(req *policy.Request, applying []*rules.Rule) {
	id := shapeID{hashShape(req), len(applying) > 0}
	s := w.shapes[id]
	start := w.next
	if s != nil {
		start = s.compared
	}
	nearest := w.nearest(req, applying, start)
	if s == nil {
		if len(w.shapes) >= maxShapes || (id.limited && nearest.Policy == "") {
			return
		}
		s = &shape{Mismatch: Mismatch{Shape: describeShape(req), Limited: id.limited}}
		w.shapes[id] = s
	} else {
		s.compared += conditionsPerSample
	}
	if !id.limited || nearest.Policy != "" {
		s.Samples++
	}
	if compareDifferences(nearest, s.Nearest) <= 0 {
		s.Nearest, s.seenAt = nearest, w.now
	}
}

// compareDifferences orders the nearer one first, and the zero Difference last.
func compareDifferences(a, b Difference) int {
	if a.Policy == "" || b.Policy == "" {
		return cmp.Compare(b.Policy, a.Policy)
	}
	return cmp.Or(cmp.Compare(a.Distance, b.Distance), cmp.Compare(a.Policy, b.Policy))
}

// nearest compares a request with the policies from an index on.
func (w *Watcher) nearest(req *policy.Request, applying []*rules.Rule, start int) (best Difference) {
	for i := range min(len(w.candidates), conditionsPerSample) {
		r := w.candidates[(start+i)%len(w.candidates)]
		if slices.Contains(applying, r) {
			continue
		}
		d, failed := w.compare(r.Policy, req)
		if len(applying) > 0 && (failed != 1 || !d.isNearMiss()) {
			continue
		}
		if d.Cause == "" { // its key is incomplete, or its not excludes the request
			d.Distance = distances[lacking]
		}
		if w.isInUse(r.Policy) { // a mistake leaves its policy idle
			d.Distance++
		}
		if compareDifferences(d, best) < 0 {
			best = d
		}
	}
	return best
}

// isInUse reports whether a policy is known to decide requests. From then on, its counters are watched.
func (w *Watcher) isInUse(p *policy.Policy) bool {
	n := Need{Kind: Match, Policy: p.Name}
	w.note(n, false)
	return w.needs[n].metUntil > w.now
}

// isNearMiss reports whether a single difference is a mistake although other policies apply. The doctor
// names the policies that are idle for any other reason.
func (d Difference) isNearMiss() bool { return d.Cause == withQuery }

func (w *Watcher) expireShapes() {
	maps.DeleteFunc(w.shapes, func(_ shapeID, s *shape) bool { return s.seenAt+missesCountFor <= w.now })
}

// reportShapes leaves out the shapes whose nearest policy may not have had its turn.
func (w *Watcher) reportShapes() (all []Mismatch) {
	for _, s := range w.shapes {
		if s.Limited || max(s.compared, conditionsPerSample) >= len(w.candidates) {
			s.Age = w.now - s.seenAt
			all = append(all, s.Mismatch)
		}
	}
	return all
}
