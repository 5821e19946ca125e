package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/llm"
)

// tokenPolicies have buckets to which nothing flows while a test runs, so that they lack what was used.
const tokenPolicies = `
version: 1
units: [input_tokens, output_tokens]
policies:
  input: {key: [tenant], limits: [{unit: input_tokens, rate: 1/1000d, burst: 1000M}]}
  output: {key: [tenant], limits: [{unit: output_tokens, rate: 1/1000d, burst: 1000M}]}
  calls: {key: [tenant], limits: {in_flight: 64}}
`

// barrier has slow answers wait while it is shut.
type barrier struct {
	mu      sync.Mutex
	opens   chan struct{} // nil while it is open
	waiting int
}

func (b *barrier) pause(ctx context.Context) {
	b.mu.Lock()
	opens := b.opens
	if opens == nil {
		b.mu.Unlock()
		return
	}
	b.waiting++
	b.mu.Unlock()
	select {
	case <-opens:
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting--
}

func (b *barrier) shut() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.opens = make(chan struct{})
}

func (b *barrier) open() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.opens)
	b.opens = nil
}

// holds waits until so many answers wait.
func (b *barrier) holds(t *testing.T, answers int) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%d answers to be under way", answers), func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.waiting == answers
	})
}

// models are a provider, gateways to it, and the daemons that they ask.
type models struct {
	*testing.T
	provider *provider.Provider
	barrier
	url      string
	nodes    []*daemon
	gateways []*modelGateway // the last one is asked
	client   http.Client
}

func newModels(t *testing.T, nodes ...*daemon) *models {
	m := &models{T: t, nodes: nodes}
	m.provider = &provider.Provider{Pause: m.pause}
	s := httptest.NewServer(m.provider)
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // answers break off on purpose
	m.url = s.URL
	idle := &http.Transport{MaxIdleConnsPerHost: 100}
	m.client.Transport = idle
	t.Cleanup(s.Close)
	t.Cleanup(idle.CloseIdleConnections)
	m.gateway()
	return m
}

// gateway starts one, in place of the last.
func (m *models) gateway() {
	m.Helper()
	m.gateways = append(m.gateways, startModelGateway(m.T, m.url, m.nodes...))
}

// question is one call of a model.
type question struct {
	name, tenant, path, model string
	stream                    bool
	in, out                   int // tokens
	reads                     int // lines, and then the caller hangs up; 0 is all
}

const chat, messages = "/v1/chat/completions", "/v1/messages"

// ask makes a call. The status is 0 if the answer has not come, or was broken off.
func (m *models) ask(q question) (status int) {
	ctx, hangUp := context.WithCancel(m.Context())
	defer hangUp()
	body := fmt.Sprintf(`{"messages":[{"role":"user","content":%q}],"max_tokens":%d,"stream":%v,"model":%q}`, strings.Repeat("why ", q.in), q.out, q.stream, q.model)
	r, err := http.NewRequestWithContext(ctx, "POST", m.gateways[len(m.gateways)-1].url+q.path, strings.NewReader(body))
	if err != nil {
		panic(err) // the URL is that of a server
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(provider.CallHeader, q.name)
	r.Header.Set(tenantHeader, q.tenant)
	res, err := m.client.Do(r)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	lines := bufio.NewScanner(res.Body)
	for n := 1; lines.Scan(); n++ {
		if n == q.reads {
			return res.StatusCode
		}
	}
	if lines.Err() != nil {
		return 0
	}
	return res.StatusCode
}

// kinds are the models that callers ask for. Most answer well.
var kinds = []string{"good", "good", "good", "slow", "slow", "strict", "silent", "cut", "fails", "early", "down"}

// talk has callers make calls of all kinds at once, of which some hang up.
func (m *models) talk(name string, callers, calls int) {
	m.Helper()
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(caller)))
			for n := range calls {
				q := question{
					name: fmt.Sprint(name, ".", caller, ".", n), tenant: fmt.Sprint(name, "-", caller%8), path: []string{chat, messages}[random.IntN(2)],
					model: kinds[random.IntN(len(kinds))], stream: random.IntN(4) > 0, in: 1 + random.IntN(30), out: 1 + random.IntN(60),
				}
				if random.IntN(3) == 0 {
					q.reads = 1 + random.IntN(20)
				}
				status := m.ask(q)
				if breaks := q.model == "cut" || q.model == "fails" || q.model == "early" || q.model == "down"; status != http.StatusOK && !breaks {
					m.Errorf("%+v: status %d", q, status)
				}
			}
		})
	}
	all.Wait()
}

// begin has callers of one tenant make a call each, and returns when the provider is about to answer them. done returns how many were answered.
func (m *models) begin(tenant string, callers int) (done func() int) {
	m.Helper()
	m.shut()
	var all sync.WaitGroup
	answers := make([]int, callers)
	for i := range answers {
		all.Go(func() {
			answers[i] = m.ask(question{name: fmt.Sprint(tenant, ".", i), tenant: tenant, path: chat, model: "slow", stream: i%2 == 0, in: 3, out: 20 + i})
		})
	}
	m.holds(m.T, callers)
	return func() (answered int) {
		all.Wait()
		for _, status := range answers {
			if status == http.StatusOK {
				answered++
			}
		}
		return answered
	}
}

type tokens = map[string]int64

// counts returns what should count for each tenant. What the gateways say of a call has to be what the provider charges, unless it is marked as an estimate.
func (m *models) counts() (all map[string]tokens, estimates int) {
	m.Helper()
	charged := m.provider.Charged()
	all = make(map[string]tokens)
	for _, g := range m.gateways {
		calls := make(map[string]booked)
		for _, b := range g.says(m.T) {
			c := calls[b.Call]
			c.Tenant = max(c.Tenant, b.Tenant)
			if c.Reserved == nil {
				c.Reserved = tokens{}
			}
			for unit, n := range b.Reserved { // an answer that goes on has more reserved for it
				c.Reserved[unit] = max(n, c.Reserved[unit])
			}
			if b.Done {
				c.Done, c.Used, c.Estimated, c.Model, c.Problem = true, b.Used, b.Estimated, b.Model, b.Problem
			}
			calls[b.Call] = c
		}
		delete(calls, "") // the address
		for name, c := range calls {
			used := maps.Clone(c.Reserved)
			maps.Copy(used, c.Used)
			if want := charged[name]; c.Done && !c.Estimated && (used[llm.InputTokens] != want.Input || used[llm.OutputTokens] != want.Output) {
				m.Errorf("call %s of %s: %v are booked, and %+v charged", name, c.Model, used, want)
			}
			if c.Problem != "" {
				m.Errorf("call %s is not booked: %s", name, c.Problem)
			}
			if c.Estimated {
				estimates++
			}
			if all[c.Tenant] == nil {
				all[c.Tenant] = tokens{}
			}
			for unit, n := range used {
				all[c.Tenant][unit] += n
			}
		}
	}
	return all, estimates
}

// lacks returns what the buckets of tenants lack, as a daemon says.
func (m *models) lacks(w *web, tenants map[string]tokens) map[string]tokens {
	m.Helper()
	all := make(map[string]tokens)
	for tenant := range tenants {
		all[tenant] = tokens{}
		for unit, name := range map[string]string{llm.InputTokens: "input", llm.OutputTokens: "output"} {
			a := w.check(m.T, m.nodes[0], object{"policy": name, "key": tenant, "check_only": true})
			all[tenant][unit] = a.Limit - a.Remaining
		}
	}
	return all
}

// balance waits until all that should count is booked.
func (m *models) balance(when string) {
	m.Helper()
	w := newWeb(m.T)
	var want, got map[string]tokens
	var estimates int
	defer func() {
		for tenant := range want {
			if !maps.Equal(want[tenant], got[tenant]) {
				m.Errorf("%s: the buckets of %s lack %v, want %v", when, tenant, got[tenant], want[tenant])
			}
		}
		m.Logf("%s: %d calls charged, %d estimates, %d tenants", when, len(m.provider.Charged()), estimates, len(want))
	}()
	ctx, cancel := context.WithTimeout(m.Context(), patience)
	defer cancel()
	for ctx.Err() == nil {
		want, estimates = m.counts()
		if got = m.lacks(w, want); maps.EqualFunc(want, got, maps.Equal) {
			return
		}
	}
}

// TestChargedAsBooked: a gateway to language models asks three daemons. In the end the buckets lack what the provider charges, whoever has hung up, or was killed.
func TestChargedAsBooked(t *testing.T) {
	machine.Heavy(t)
	callers, calls, policies := 64, 6, file(t, "limits.yaml", tokenPolicies)
	if !machine.Full() {
		callers, calls = 16, 2
	}
	nodes := command{swift: true}.cluster(t, 3, append(patient, "--policy", policies)...)
	m := newModels(t, nodes...)
	m.talk("quiet", callers, calls)
	m.balance("all is well")
	if !machine.Full() {
		return
	}

	done := m.begin("killed", callers)
	m.gateways[0].end(t, os.Kill)
	if n := done(); n != 0 {
		t.Errorf("%d calls were answered by a gateway that was killed", n)
	}
	m.open()
	m.gateway()
	m.balance("the gateway was killed")
	waitFor(t, "the places of calls that nobody waits for to be free", func() bool {
		return m.ask(question{name: "after", tenant: "killed", path: chat, model: "good", in: 1, out: 1}) == http.StatusOK
	})

	var talking sync.WaitGroup
	talking.Go(func() { m.talk("left", callers, calls) })
	if code, _ := nodes[1].terminate(t); code != 0 {
		t.Errorf("a daemon ends with code %d", code)
	}
	talking.Wait()
	m.balance("a daemon has left")

	nodes[1] = command{swift: true}.start(t, append(patient, "--name", "n4", "--join", nodes[0].gossip, "--policy", policies)...)
	agreed(t, nodes...)
	m.gateways[1].end(t, syscall.SIGTERM)
	m.gateway()
	done = m.begin("lost", callers)
	nodes[2].kill(t)
	m.open()
	if n := done(); n != callers {
		t.Errorf("%d of %d calls were answered though a daemon was lost", n, callers)
	}
	m.balance("a daemon was killed")
}
