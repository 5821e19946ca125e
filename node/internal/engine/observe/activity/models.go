package activity

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Callers choose the names of models, so their number and length are bounded.
const (
	maxModels     = 40
	maxModelBytes = 80
	otherModels   = "(other)"
)

// A ModelLine sums the calls of one model that one entry of the prices has priced.
type ModelLine struct {
	policy.Quote
	Calls, Input, Cached, Output int64
}

type modelLines map[[2]string]*ModelLine

func (ls modelLines) add(more ModelLine) {
	l := ls[[2]string{more.Model, more.Entry}]
	if l == nil && len(ls) >= maxModels {
		more.Model = otherModels
		more.Entry = otherModels
		l = ls[[2]string{more.Model, more.Entry}]
	}
	if l == nil {
		l = &ModelLine{Quote: policy.Quote{Model: strings.Clone(more.Model), Entry: strings.Clone(more.Entry)}}
		ls[[2]string{l.Model, l.Entry}] = l
	}
	const most = 1 << 61
	l.Calls += more.Calls
	l.Input = min(l.Input+more.Input, most)
	l.Cached = min(l.Cached+more.Cached, most)
	l.Output = min(l.Output+more.Output, most)
	l.Price = min(l.Price+more.Price, most)
	l.Guessed = l.Guessed || more.Guessed
	l.NoCachePrice = l.NoCachePrice || more.NoCachePrice
}

// Models sums what each model has cost in the current period and the one before. The zero value is ready for
// concurrent use.
type Models struct {
	mu                sync.Mutex
	previous, current modelLines
}

// Add records a priced call, unless it has used nothing.
func (m *Models) Add(q policy.Quote, used map[string]int64, cached int64) {
	l := ModelLine{Quote: q, Calls: 1, Input: used[policy.InputTokens], Cached: cached, Output: used["output_tokens"]}
	if l.Price+l.Input+l.Output == 0 {
		return
	}
	l.Model = l.Model[:min(len(l.Model), maxModelBytes)]
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil {
		m.current = make(modelLines)
	}
	m.current.add(l)
}

func (m *Models) startPeriod() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.previous = m.current
	m.current = nil
}

// Lines returns the sums of both periods. m may be nil.
func (m *Models) Lines() []*ModelLine {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return SumModels(slices.AppendSeq(slices.Collect(maps.Values(m.previous)), maps.Values(m.current)))
}

// SumModels returns a new line for each model and entry, the most expensive first. It reorders lines.
func SumModels(lines []*ModelLine) []*ModelLine {
	byPrice := func(a, b *ModelLine) int {
		return cmp.Or(cmp.Compare(b.Price, a.Price), cmp.Compare(a.Model, b.Model), cmp.Compare(a.Entry, b.Entry))
	}
	slices.SortFunc(lines, byPrice)
	sums := make(modelLines)
	for _, l := range lines {
		sums.add(*l)
	}
	return slices.SortedFunc(maps.Values(sums), byPrice)
}
