package monitorcmd

import (
	"cmp"
	"slices"
	"unicode"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
)

// topScreen is the state of drossel top: the figures shown, and the effect of key presses.
type topScreen struct {
	topQuestion
	overview *overview.Overview
	reason   *node.Reason
	failure  error

	list   topList
	row    int // the selected row of the list
	byUse  bool
	paused bool
	typed  []rune // nil unless an ID or key is being typed
}

// topList selects the list that has the cursor and fills the screen.
type topList int

const (
	topKeys topList = iota
	topLimits
	topNodes
	topFailing
	topForwarded
)

// show replaces the figures. Rows are reordered only every ten seconds, so that the user can select
// one.
func (s *topScreen) show(o *overview.Overview) {
	was := s.overview
	s.overview = o
	s.sortKeys()
	if was != nil && was.Time.Truncate(overview.Step).Equal(o.Time.Truncate(overview.Step)) {
		orderAs(was.Keys, o.Keys, func(k overview.Key) string { return k.Hash + k.Limit })
		orderAs(was.Limits, o.Limits, func(l overview.Limit) string { return l.Name })
	}
	s.move(0)
}

// orderAs sorts rows into the order of before. New rows come last.
func orderAs[T any](before, rows []T, name func(T) string) {
	place := make(map[string]int)
	for i, row := range before {
		place[name(row)] = i - len(before)
	}
	slices.SortStableFunc(rows, func(a, b T) int { return place[name(a)] - place[name(b)] })
}

func (s *topScreen) sortKeys() {
	slices.SortStableFunc(s.overview.Keys, func(a, b overview.Key) int {
		if s.byUse {
			return cmp.Compare(b.Used, a.Used)
		}
		return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(b.ShadowDenied, a.ShadowDenied))
	})
}

func (s *topScreen) move(by int) {
	o := s.overview
	rows := [...]int{len(o.Keys), len(o.Limits), len(o.Nodes), len(o.FailingKeys), len(o.ForwardedKeys)}
	s.row = max(0, min(s.row+by, rows[s.list]-1))
}

// press handles a key press. It reports false if the user quits.
func (s *topScreen) press(key string) bool {
	const interrupt = "\x03"
	if s.typed != nil && key != interrupt {
		s.edit(key)
		return true
	}
	switch key {
	case "q", interrupt:
		return false
	case "/":
		s.typed = []rune{}
	case keyUp, "k":
		s.move(-1)
	case keyDown, "j":
		s.move(1)
	case "\r":
		s.open()
	case keyEscape:
		if s.why == "" {
			s.policy = ""
			s.list = topKeys
			s.row = 0
		}
		s.why = ""
	case "p":
		s.policy = ""
		s.why = ""
		s.list = topLimits
		s.row = 0
	case "n", "e", "h":
		s.why = ""
		s.list = map[string]topList{"n": topNodes, "e": topFailing, "h": topForwarded}[key]
		s.row = 0
	case "s":
		s.byUse = !s.byUse
		s.sortKeys()
	case "x":
		if s.hide = !s.hide; s.hide { // at once, even if the node does not answer
			s.overview = s.overview.WithoutKeys()
		}
	case " ":
		s.paused = !s.paused
	}
	return true
}

func (s *topScreen) open() {
	switch o := s.overview; {
	case s.list == topKeys && len(o.Keys) > 0:
		s.why = cmp.Or(o.Keys[s.row].Denial, o.Keys[s.row].Key)
	case s.list == topLimits && len(o.Limits) > 0:
		s.policy = o.Limits[s.row].Policy
		s.list = topKeys
		s.row = 0
	}
}

func (s *topScreen) edit(key string) {
	switch first := []rune(key)[0]; {
	case key == "\r":
		s.why, s.typed = string(s.typed), nil
	case key == keyEscape:
		s.typed = nil
	case key == "\x7f" || key == "\b":
		s.typed = s.typed[:max(0, len(s.typed)-1)]
	case unicode.IsPrint(first):
		s.typed = append(s.typed, first)
	}
}
