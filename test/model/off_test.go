package model

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// turnOff and turnOn switch the limits of a policy, or all if Name is empty.
type (
	turnOff struct {
		Via  int
		Name string
	}
	turnOn turnOff
)

func (s turnOff) run(r *runner) {
	_, err := r.product.via(s.Via).limiter.(*node.Node).TurnLimitsOff(r.ctx, s.Name, startTime.AddDate(1, 0, 0), "")
	r.fail(err)
	r.model.TurnOff(s.Name)
}

func (s turnOn) run(r *runner) {
	_, err := r.product.via(s.Via).limiter.(*node.Node).TurnLimitsOn(r.ctx, s.Name, "")
	r.compareError(err, r.model.TurnOn(s.Name))
}

// offSequences switches limits off and on between requests that often exceed them. It ends with all limits on, so
// that the final looks compare what each has counted.
func offSequences(t target) *rapid.Generator[sequence] {
	return rapid.Custom(func(rt *rapid.T) sequence {
		g := &generator{t: rt, target: t}
		c := userPolicy(
			pick(g, Limit{Name: "a", Rate: "3/min"}, Limit{Name: "a", Rate: "3/min", Sliding: true}, tokenRate("a", "40/min")),
			pick(g, requestQuota("b", 5), tokenQuota("b", 90)),
		)
		if g.chance(50) {
			c = withOrg(c, pick(g,
				Limit{Name: "c", Rate: "8/min"}, requestQuota("c", 12), tokenQuota("c", 200), Limit{Name: "c", Rate: "0/s"},
			))
		}
		if g.chance(25) {
			c.Policies[0].BlockFor = 10 * time.Second
		}
		c = with(c, func(p *Policy) { p.Billed = true })
		seq := on(t, c)
		name := func() string { return pick(g, "", c.Policies[g.intn(len(c.Policies))].Name) }
		for label := 1; label <= 60; label++ {
			request := call{Label: label, Via: g.via(), User: pick(g, "ann", "ann", "bob"), Tokens: int64(1 + g.intn(20))}
			var s step
			switch g.intn(14) {
			case 0, 1:
				s = turnOff{g.via(), name()}
			case 2:
				s = turnOn{g.via(), name()}
			case 3:
				s = pass{pick(g, time.Second, 5*time.Second)}
			case 4:
				s = look(request)
			case 5:
				s = batch{g.via(), []check{check(request)}}
			case 6:
				if t == onNode || t == onCluster { // Redis does not remember the ID of a check that costs nothing
					request.ID, request.Tokens = fmt.Sprint(g.intn(3)), 5
				}
				s = check(request)
			case 7, 8:
				request.Begin = true
				seq.Steps = append(seq.Steps, reserve(request))
				s = pick[step](g, settle{Of: label, Via: g.via(), Tokens: int64(g.intn(40))}, cancel{Of: label, Via: g.via()})
			default:
				s = check(request)
			}
			seq.Steps = append(seq.Steps, s)
		}
		seq.Steps = append(seq.Steps, turnOn{})
		return seq
	})
}

func TestRandomSwitches(t *testing.T) {
	for target, count := range map[target]int{onNode: 20, onCluster: 5, onMemory: 5} {
		for seed := range max(machine.Trim(1, count), *explore) {
			t.Run(fmt.Sprint(target, "/", seed), func(t *testing.T) { replay(t, offSequences(target).Example(seed)) })
		}
	}
}

func TestRandomSwitchesInRedis(t *testing.T) {
	machine.Sweep(t)
	h := &harness{t: t}
	for seed := range max(3, *explore) {
		if o := h.run(offSequences(onRedis).Example(seed)); o.err != nil {
			t.Errorf("seed %d: %v", seed, o.err)
		}
	}
}
