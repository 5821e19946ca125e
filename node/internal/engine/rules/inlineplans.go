package rules

import (
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/base/quickhash"
	"github.com/drossel-dev/drossel/node/internal/engine/local/allowance"
	"github.com/drossel-dev/drossel/node/internal/table"
)

// inlinePlans is a two-way set-associative cache of the plans of frequent inline limits. Only these get
// allowances. The zero value is empty. It is safe for concurrent use.
type inlinePlans struct {
	sets   [1 << inlineSetBits][2]atomic.Pointer[Plan]
	misses atomic.Uint64

	overrides inlineOverrides
}

const (
	inlineSetBits = 9
	// keepOneIn is how many plans are compiled for one that is kept, so that limits which vary with
	// each request pin few groups. It is prime, so that limits which alternate are all kept.
	keepOneIn = 127
)

// An inlineForm is all that an inline plan depends on, apart from its name and its Set.
type inlineForm struct {
	limit         bucket.Limit
	noWait, after bool
	isWindow      bool // one of several
	isOnly        bool // the only rate, or the only quota
}

// Inline returns the plan of a request that carries its own limit. The request may name a policy
// of set. The caller must call Done on the plan.
func (b *Builder) Inline(set *Set, req *policy.Request) (*Plan, error) {
	form := inlineForm{limit: *req.Limit, noWait: req.NoWait, after: req.Phase == policy.Completion && req.IsTake()}
	form.isWindow = len(req.Longer) > 0
	form.isOnly = !form.isWindow || policy.IsQuotaInCode(req.Limit) || policy.IsQuotaInCode(&req.Longer[0])
	hash := quickhash.Of(req.Policy) + uint64(req.Limit.Count) + uint64(req.Limit.Per)
	ways := &set.inline.sets[hash*0x9e3779b97f4a7c15>>(64-inlineSetBits)]
	for i := range ways {
		if p := ways[i].Load(); p != nil && p.Name == req.Policy && *p.keptAs == form {
			return p, nil
		}
	}
	p, err := b.compileInline(set, req, form)
	if err == nil && !p.Unstored && set.inline.misses.Add(1)%keepOneIn == 0 {
		p.keep(form)
		ways[1].Store(ways[0].Swap(p))
	}
	return p, err
}

// NoteFailClosed gives the rates in code with a name no standing allowances. Call it before their first check.
func (b *Builder) NoteFailClosed(name string) { b.failClosed.Store(name, true) }

// keep prepares the plan of one request for use by others.
func (p *Plan) keep(form inlineForm) {
	p.Name = strings.Clone(p.Name) // it may be part of a request's buffer
	p.keptAs = &form
	if p.Leased {
		p.Floors = allowance.Floors(p.Limits)
		_, failsClosed := p.builder.failClosed.Load(p.Name)
		p.MayStand = !failsClosed && allowance.MayStand(p.Group, p.Floors)
	}
	runtime.AddCleanup(p, (*table.Group).Release, p.Group) // checks in flight may use it after its eviction
}
