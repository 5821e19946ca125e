package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// A mergeStep is one event in a history of TestRandomMerges.
type mergeStep struct {
	action mergeAction
	nodes  string // "13" is n1 and n3. In a network partition, spaces separate the sides
}

type mergeAction string

const (
	stepKill    mergeAction = "kill"    // the nodes crash, and stay down
	stepLeave   mergeAction = "leave"   // they stop gracefully
	stepStart   mergeAction = "start"   // they start with their disks
	stepRestart mergeAction = "restart" // they crash, and start at once
	stepBlip    mergeAction = "blip"    // they are cut off for less than Heal
	stepCut     mergeAction = "cut"     // they are cut off for longer, and all others are connected
	stepRejoin  mergeAction = "rejoin"  // the network recovers
	stepWait    mergeAction = "wait"    // Heal expires
)

// A mergeGenerator makes random histories, at whose end all nodes run and are connected.
type mergeGenerator struct {
	rand     *rand.Rand
	size     int
	diskless bool
}

// some returns n nodes in random order.
func (g *mergeGenerator) some(n int) (nodes string) {
	for _, i := range g.rand.Perm(g.size)[:n] {
		nodes += fmt.Sprint(i + 1)
	}
	return nodes
}

func (g *mergeGenerator) minority() string { return g.some(1 + g.rand.IntN(g.size/2)) }

// pick chooses an outage. Those in withDisks end all copies of a key in memory.
func (g *mergeGenerator) pick(outages, withDisks [][]mergeStep) []mergeStep {
	if !g.diskless {
		outages = slices.Concat(outages, withDisks)
	}
	return outages[g.rand.IntN(len(outages))]
}

func (g *mergeGenerator) shortOutage() []mergeStep {
	one := g.some(1)
	two := g.some(2)
	all := g.some(g.size)
	return g.pick([][]mergeStep{
		{{stepKill, one}, {stepStart, one}},
		{{stepLeave, one}, {stepStart, one}},
		{{stepBlip, g.minority()}},
	}, [][]mergeStep{
		{{stepRestart, two}},
		{{stepRestart, all}},
		{{stepKill, all}, {stepStart, all[1:]}, {stepStart, all[:1]}},
	})
}

// shortOutages returns three outages, of which none outlasts Heal.
func (g *mergeGenerator) shortOutages() []mergeStep {
	return slices.Concat(g.shortOutage(), g.shortOutage(), g.shortOutage())
}

// oneLongOutage returns an outage that outlasts Heal, between two short ones.
func (g *mergeGenerator) oneLongOutage() []mergeStep {
	all := g.some(g.size)
	few := all[:g.size/2]
	most := all[g.size/2:]
	threeSides := all[:1] + " " + all[1:g.size/2+1]
	before := g.shortOutage()
	long := g.pick([][]mergeStep{
		{{stepCut, g.minority()}, {action: stepRejoin}},
		{{stepCut, g.minority()}, {action: stepRejoin}}, // twice, because it is the most common
		{{stepCut, threeSides}, {action: stepRejoin}},
	}, [][]mergeStep{
		{{stepKill, most}, {action: stepWait}, {stepStart, most}},
		{{stepKill, all}, {stepStart, few}, {action: stepWait}, {stepStart, most}},
		{{stepCut, few}, {stepRestart, few}, {action: stepWait}, {action: stepRejoin}},
	})
	return slices.Concat(before, long, g.shortOutage())
}

// overlappingOutages returns a long network partition, during which the sides change or nodes crash.
func (g *mergeGenerator) overlappingOutages() []mergeStep {
	steps := []mergeStep{{stepCut, g.minority()}}
	for range 3 {
		if g.rand.IntN(3) < 2 {
			steps = append(steps, mergeStep{stepCut, g.minority()})
		} else {
			crashed := g.some(1 + g.rand.IntN(g.size))
			steps = append(steps, mergeStep{stepRestart, crashed}, mergeStep{action: stepWait})
		}
	}
	return append(steps, mergeStep{action: stepRejoin})
}
