package protect_test

import (
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/bucket/protect"
	"github.com/drossel-dev/drossel/test/machine"
)

// A client calls a healthy backend beside the simulation's own requests, and does not wait in the queue.
type client struct {
	flow    uint64  // 0 is that of the other requests
	load    float64 // its calls as a multiple of the backend's capacity
	takes   float64 // as a multiple of the backend's mean time
	outcome protect.Outcome
}

func (s *simulation) add(c client, from, to float64) {
	var arrive func()
	arrive = func() {
		if s.now >= to {
			return
		}
		s.after(s.random.ExpFloat64()/c.load/s.backend.capacity(), arrive)
		if s.queue.Len() > 0 || !s.controller.AdmitsFlow(s.instant(), c.flow) {
			s.controller.HeldBack(s.instant())
			return
		}
		call := s.controller.Begin(s.instant())
		call.Flow = c.flow
		s.after(c.takes*s.backend.mean, func() {
			s.controller.End(s.instant(), call, c.outcome)
			s.serve()
		})
	}
	s.after(from-s.now, arrive)
}

var (
	// steady has calls of 0.3 s, and room for many more than it gets.
	steady = kind{"steady", 100, 0.3, 0.3, 0.05, 2000, 3}

	badClients = map[string][]client{
		"cancels early":                 {{1, 1, 0.2, protect.Abandoned}},
		"cancels early, in one flow":    {{0, 1, 0.2, protect.Abandoned}},
		"gets quick answers":            {{1, 1, 0.003, protect.Succeeded}},
		"gets quick answers, one flow":  {{0, 1, 0.003, protect.Succeeded}},
		"gets answers in a sixth":       {{1, 0.5, 0.16, protect.Succeeded}},
		"gets quick failures":           {{1, 1, 0.003, protect.Failed}},
		"gets slow failures":            {{1, 0.2, 1, protect.Failed}},
		"two clients get quick failure": {{1, 1, 0.003, protect.Failed}, {2, 0.5, 0.003, protect.Failed}},
	}
)

// TestOneClientHarmsNoOther has a client make up to 97 % of the calls, from the start or for a while.
func TestOneClientHarmsNoOther(t *testing.T) {
	for name, clients := range badClients {
		for _, from := range []float64{0, 10} {
			s := simulate(steady, phase{load: 0.03})
			for _, c := range clients {
				s.add(c, from, 60)
			}
			s.until(5)
			got := s.until(100)
			within(t, fmt.Sprintf("%s from %v s: share refused", name, from), got.refused/got.asked, 0, 0.01)
		}
	}
}

func TestOverloadIsDetectedDespiteBadClient(t *testing.T) {
	machine.Heavy(t)
	for name, clients := range badClients {
		s := simulate(web, phase{load: 0.5}, phase{from: 10, load: 2})
		for _, c := range clients {
			s.add(c, 5, 30)
		}
		s.until(15)
		within(t, name+": useful work", s.until(30).useful(), 0.9, 1.1)
	}
}

func TestOutageIsDetectedDespiteBadClient(t *testing.T) {
	for name, clients := range badClients {
		if clients[0].outcome == protect.Succeeded {
			continue // a backend that answers some calls is not down
		}
		s := simulate(steady, phase{load: 0.1}, phase{from: 10, load: 0.1, fail: 1}, phase{from: 20, load: 0.1})
		for _, c := range clients {
			s.add(c, 5, 50)
		}
		s.until(15)
		within(t, name+": calls in 5 s of the outage", s.until(20).sent, 0, 10)
		s.until(40)
		within(t, name+": useful work afterwards", s.until(50).useful(), 0.95, 1.1)
	}
}

// TestManyTenants checks that failures which all tenants share are not attributed to some of them.
func TestManyTenants(t *testing.T) {
	machine.Heavy(t)
	for name, trouble := range map[string]phase{
		"3 times": {load: 3}, "outage": {load: 0.8, hang: 1}, "60% fail": {load: 0.7, fail: 0.6}, "capacity drops": {load: 0.8, slower: 3.3},
	} {
		for _, tenants := range []uint64{3, 20} {
			trouble.from = 5
			s := simulate(web, phase{load: 0.7}, trouble, phase{from: 15, load: 0.7})
			s.tenants = tenants
			s.until(5)
			within(t, fmt.Sprintf("%s, %d tenants: useful work", name, tenants), s.until(30).useful(), 0.9, 1.1)
		}
	}
}

func TestHungProbesLeaveASlot(t *testing.T) {
	for _, probes := range []float64{1, 5} {
		s := simulate(steady, phase{load: 0.01, fail: 1}, phase{from: 20, load: 0.01})
		s.until(20)
		for range int(probes) {
			s.controller.Adopt(s.instant()) // it never ends
		}
		s.until(30)
		within(t, fmt.Sprint("useful work beside hung probes: ", probes), s.until(60).useful(), 0.95, 1.1)
	}
}

func TestMuchFasterBackendIsRelearned(t *testing.T) {
	s := simulate(steady, phase{load: 0.01, slower: 30}, phase{from: 100, load: 0.1})
	s.backend.deadline = 60
	s.until(160)
	within(t, "usual time", s.controller.Learned().Usual.Seconds(), 0.2, 0.4)
}
