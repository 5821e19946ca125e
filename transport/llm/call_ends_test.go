package llm_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/provider"
	"github.com/drossel-dev/drossel/transport/llm"
)

// TestMany: 64 callers at once, some of whom hang up, are booked as the provider charges them. If answers are read on, that is exact.
func TestMany(t *testing.T) {
	machine.Sweep(t)
	const estimate, callers, calls = 40, 64, 6
	models := []string{"good", "good", "good", "good", "strict", "silent", "cut", "fails", "early", "down"}
	for name, open := range doors {
		for _, readOn := range []int{callers, -1} {
			t.Run(fmt.Sprint(name, " ", readOn), func(t *testing.T) {
				api, lim := new(provider.Provider), newLedger(1<<40, estimate)
				d := open(t, api, lim, llm.Options{Policy: "p", ReadOn: readOn})
				var all sync.WaitGroup
				for caller := range callers {
					all.Go(func() {
						random := rand.New(rand.NewPCG(1, uint64(caller)))
						for n := range calls {
							q := question{
								name: fmt.Sprint(caller, ".", n), path: []string{chat, messages}[random.IntN(2)], model: models[random.IntN(len(models))],
								stream: random.IntN(4) > 0, in: 1 + random.IntN(30), out: 1 + random.IntN(60),
							}
							reads := 1 << 30
							if random.IntN(3) == 0 {
								reads = random.IntN(20) // lines
							}
							q.askSome(t, d, reads)
						}
					})
				}
				all.Wait()
				compare(t, d, api, lim, readOn > 0)
			})
		}
	}
}

// askSome makes a call, and hangs up after some lines.
func (q question) askSome(t *testing.T, d *door, lines int) {
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	resp, err := d.client.Do(q.request(ctx, d))
	if err != nil {
		return
	}
	defer resp.Body.Close()
	for s := bufio.NewScanner(resp.Body); lines > 0 && s.Scan(); lines-- {
	}
}

// compare holds what was booked against what was charged.
func compare(t *testing.T, d *door, api *provider.Provider, lim *ledger, isExact bool) {
	t.Helper()
	done, charged, sum := d.ends(t), api.Charged(), tokens{}
	for name, c := range done {
		used := c.Used
		if c.Err != nil {
			t.Errorf("call %s: %v", name, c.Err)
		}
		if want := (tokens{llm.InputTokens: charged[name].Input, llm.OutputTokens: charged[name].Output}); !c.Estimated && !maps.Equal(used, want) {
			t.Errorf("call %s of %s: %v are booked, and %v charged: %+v", name, c.Model, used, want, c)
		}
		if breaks := c.Model == "silent" || c.Model == "cut" || c.Model == "fails"; isExact && c.Estimated && !breaks {
			t.Errorf("call %s of %s is an estimate, and was read to its end: %+v", name, c.Model, c)
		}
		for unit, n := range used {
			sum[unit] += n
		}
	}
	if got := lim.counts(); !maps.Equal(got, sum) {
		t.Errorf("the limiter has %v, and was told %v", got, sum)
	}
	if s := d.stats(); s.Calls != uint64(len(done)) || s.NotBooked != 0 || s.Denied != 0 {
		t.Errorf("%d calls have ended: %+v", len(done), s)
	}
}

// gate lets tokens come when a test says so.
type gate chan struct{}

func (g gate) pause(ctx context.Context) {
	select {
	case <-g:
	case <-ctx.Done():
	}
}

// TestCallerDisconnects: an answer whose caller has gone is read on if there is room, and its caller does not wait for that.
func TestCallerDisconnects(t *testing.T) {
	for name, open := range doors {
		for _, stream := range []bool{true, false} {
			for _, readsOn := range []bool{true, false} {
				t.Run(fmt.Sprint(name, " ", stream, " ", readsOn), func(t *testing.T) {
					g := make(gate)
					api, lim := &provider.Provider{Pause: g.pause}, newLedger(1000, 20)
					opt := llm.Options{ReadOn: 1}
					if !readsOn {
						opt.ReadOn = -1
					}
					d := open(t, api, lim, opt)
					g.hangUp(t, d, question{name: "c", path: messages, model: "slow", stream: stream, in: 3, out: 30})
					if readsOn {
						for d.stats().ReadOn == 0 && t.Context().Err() == nil {
							runtime.Gosched()
						}
						close(g) // the rest comes
					}
					if c := d.ends(t)["c"]; c.Estimated == readsOn {
						t.Errorf("%+v", c)
					}
					want := tokens{llm.InputTokens: 3, llm.OutputTokens: 5} // what was seen
					if readsOn {
						want[llm.OutputTokens] = 30
					} else if !stream {
						want = tokens{llm.InputTokens: 3 + framing, llm.OutputTokens: 20} // as reserved
					}
					if got := lim.counts(); !maps.Equal(got, want) {
						t.Errorf("%v are booked, want %v", got, want)
					}
				})
			}
		}
	}
}

// hangUp makes a call, and hangs up when five tokens have come.
func (g gate) hangUp(t *testing.T, d *door, q question) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	all.Go(func() {
		resp, err := d.client.Do(q.request(ctx, d))
		if err == nil {
			defer resp.Body.Close()
			seen := 0
			for s := bufio.NewScanner(resp.Body); s.Scan(); {
				if strings.Contains(s.Text(), "text_delta") {
					if seen++; seen == 5 {
						cancel()
					}
				}
			}
			_, err = resp.Body.Read(make([]byte, 1))
		}
		if err == nil || errors.Is(err, io.EOF) {
			t.Errorf("the caller got %v", err)
		}
	})
	for range 5 {
		g <- struct{}{}
	}
	if !q.stream {
		cancel()
	}
	all.Wait()
}

// TestWait: at the end of a program, answers that do not end are cut off, and booked.
func TestWait(t *testing.T) {
	g := make(gate)
	api, lim := &provider.Provider{Pause: g.pause}, newLedger(1000, 20)
	d := byTransport(t, api, lim, llm.Options{})
	resp, err := d.client.Do(question{name: "c", path: messages, model: "slow", stream: true, in: 3, out: 30}.request(t.Context(), d))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := d.wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Wait returns %v", err)
	}
	if got := lim.counts(); got[llm.InputTokens] != 3 {
		t.Errorf("%v are booked, want the input of 3", got)
	}
	if c := d.ends(t)["c"]; !c.Estimated {
		t.Errorf("%+v, want an estimate", c)
	}
	if _, err := io.ReadAll(resp.Body); err == nil {
		t.Error("the answer ends well for its caller")
	}
}

// TestExtend: what an answer uses beyond its reservation counts while it goes on.
func TestExtend(t *testing.T) {
	lim := newLedger(1000, 5)
	api := &provider.Provider{}
	sent := 0
	api.Pause = func(ctx context.Context) {
		if sent++; sent != 20 {
			return
		}
		for c := lim.counts(); ctx.Err() == nil && (c[llm.InputTokens] < 50 || c[llm.OutputTokens] < 10); c = lim.counts() {
			runtime.Gosched()
		}
	}
	d := byTransport(t, api, lim, llm.Options{})
	question{name: "c", path: messages, model: "slow", stream: true, in: 50, out: 30}.ask(t, d)
	d.ends(t)
	if got, want := lim.counts(), (tokens{llm.InputTokens: 50, llm.OutputTokens: 30}); !maps.Equal(got, want) {
		t.Errorf("%v are booked, want %v", got, want)
	}
	if lim.extended == 0 || lim.extended > 8 {
		t.Errorf("it was extended %d times", lim.extended)
	}
}

// TestEndIsPrompt: a Limiter that hangs does not hold up the answer.
func TestEndIsPrompt(t *testing.T) {
	lim := newLedger(1000, 5)
	lim.slow = make(chan struct{})
	d := byTransport(t, new(provider.Provider), lim, llm.Options{})
	if resp, _ := (question{name: "c", path: chat, model: "good", in: 1, out: 1}).ask(t, d); resp.StatusCode != http.StatusOK {
		t.Errorf("status %d", resp.StatusCode)
	}
	close(lim.slow)
	if c := d.ends(t)["c"]; c.Usage.Output != 1 || c.Err != nil {
		t.Errorf("%+v", c)
	}
}

// TestSilent: an answer that does not say what it has used counts at least as much as its text shows.
func TestSilent(t *testing.T) {
	for _, stream := range []bool{true, false} {
		lim := newLedger(1000, 5)
		d := byTransport(t, new(provider.Provider), lim, llm.Options{})
		question{name: "c", path: chat, model: "silent", stream: stream, in: 3, out: 90}.ask(t, d)
		if c := d.ends(t)["c"]; !c.Estimated || lim.counts()[llm.OutputTokens] < 90 || lim.counts()[llm.OutputTokens] > 135 {
			t.Errorf("%+v, and %v are booked", c, lim.counts())
		}
	}
}

// TestNoInput: some servers leave the input out. No prompt has 0 tokens, so its estimate counts.
func TestNoInput(t *testing.T) {
	lim := newLedger(1000, 5)
	api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"type":"message","usage":{"output_tokens":7}}`)
	})
	d := byTransport(t, api, lim, llm.Options{})
	question{name: "c", path: messages, model: "good"}.ask(t, d)
	if c := d.ends(t)["c"]; !c.Estimated || !maps.Equal(lim.counts(), tokens{llm.InputTokens: framing, llm.OutputTokens: 7}) {
		t.Errorf("%+v, and %v are booked", c, lim.counts())
	}
}

// TestLostSlotCancelsCall: a call that has lost its place in a limit in flight ends, for somebody else may have it.
func TestLostSlotCancelsCall(t *testing.T) {
	for name, open := range doors {
		t.Run(name, func(t *testing.T) {
			g, lim := make(gate), newLedger(1000, 5)
			lim.lost = make(chan struct{})
			d := open(t, &provider.Provider{Pause: g.pause}, lim, llm.Options{})
			resp, err := d.client.Do(question{name: "c", path: chat, model: "slow", stream: true, in: 3, out: 9}.request(t.Context(), d))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			close(lim.lost)
			if text, err := io.ReadAll(resp.Body); err == nil || name == "transport" && !errors.Is(err, llm.ErrLost) {
				t.Errorf("%q, %v", text, err)
			}
			if c := d.ends(t)["c"]; !c.Estimated || d.stats().ReadOn != 0 {
				t.Errorf("%+v", c)
			}
		})
	}
}

// TestLastEvent: who has read the last event may hang up, and nothing has to be read on for him.
func TestLastEvent(t *testing.T) {
	for name, open := range doors {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // the end is waited for, in vain
			api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				new(provider.Provider).ServeHTTP(w, r)
				<-r.Context().Done()
			})
			d := open(t, api, newLedger(1000, 5), llm.Options{})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			resp, err := d.client.Do(question{name: "c", path: messages, model: "good", stream: true, in: 3, out: 9}.request(ctx, d))
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			for s := bufio.NewScanner(resp.Body); s.Scan() && !strings.Contains(s.Text(), `"message_stop"`); {
			}
			cancel()
			if c := d.ends(t)["c"]; c.Estimated || c.Usage.Output != 9 || d.stats().ReadOn != 0 {
				t.Errorf("%+v, %+v", c, d.stats())
			}
		})
	}
}
