package pace

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/backlog"
)

// traceFile is traces.json, which also tests the wrappers in Node.js and Python.
type traceFile struct {
	Rates []struct {
		Rate, Window, Pacer string
		MaxWait, Wait, Cost int64
	}
	Traces []struct {
		Name  string
		Rate  backlog.Rate // in milliseconds
		Steps [][2]string
	}
}

func readTraces(t *testing.T) (f traceFile) {
	text, err := os.ReadFile("../clients/traces.json")
	if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestLimitsOfRates(t *testing.T) {
	for _, c := range readTraces(t).Rates {
		o := Options{Rate: c.Rate, MaxWait: time.Duration(c.MaxWait) * time.Millisecond}
		r, err := o.parseRate(max(c.Cost, 1))
		window, _ := policy.ParseInlineRate(c.Window + " sliding")
		if err != nil || *r.window != window || cmp.Or(o.MaxWait, r.maxWait).Milliseconds() != c.Wait {
			t.Errorf("%+v: got %+v, %v", c, r, err)
		}
		pacer, _ := policy.ParseInlineRate(c.Pacer + " paced")
		if r.Spaced != (c.Pacer != "") || (r.Spaced && (r.Count != pacer.Count || r.Period != pacer.Per)) {
			t.Errorf("%+v: got the turns %+v", c, r)
		}
	}
}

func TestTraces(t *testing.T) {
	for _, trace := range readTraces(t).Traces {
		t.Run(trace.Name, func(t *testing.T) {
			trace.Rate.Period *= time.Millisecond
			trace.Rate.Stale *= time.Millisecond
			p := &player{calls: map[string]*backlog.Call{}, shown: map[string]string{}}
			p.backlog = backlog.New(trace.Rate, &p.timing)
			for _, step := range trace.Steps {
				p.play(strings.Fields(step[0]))
				if got := p.changes(); got != step[1] {
					t.Fatalf("%s: got %q, want %q", step[0], got, step[1])
				}
			}
		})
	}
}

type player struct {
	backlog *backlog.Backlog
	timing  backlog.Timing
	calls   map[string]*backlog.Call
	shown   map[string]string
	awake   []string // only these notice a change
}

func (p *player) play(words []string) {
	number := func(i int, otherwise time.Duration) time.Duration {
		if i >= len(words) {
			return otherwise
		}
		n, _ := strconv.Atoi(words[i])
		return time.Duration(n) * time.Millisecond
	}
	now := number(0, 0)
	name := words[2]
	p.awake = []string{name}
	switch event := words[1]; event {
	case "add":
		p.calls[name] = &backlog.Call{
			Start: now, Until: now + number(3, time.Minute), Cost: number(4, time.Millisecond).Milliseconds(),
			Deadline: now + number(5, backlog.Never-now), Wake: func() { p.awake = append(p.awake, name) },
			Cancellable: true,
		}
		p.backlog.Add(p.calls[name], now)
	case "tick":
		p.backlog.Tick(p.calls[name], now)
	case "leave":
		p.backlog.Leave(p.calls[name], now)
	case "answered":
		p.timing.Answered(number(3, 0), now)
	case "cancelled":
		p.calls[name].End(true, now)
		p.backlog.Leave(p.calls[name], now)
	case "completed":
		p.calls[name].End(false, now)
	default:
		p.backlog.Answer(p.calls[name], backlog.Outcome(event), number(3, 0), now)
	}
}

func (p *player) changes() string {
	var all []string
	for name, c := range p.calls {
		text := name + " " + string(c.State)
		if c.State == backlog.Limited {
			text += fmt.Sprint(" ", c.RetryAfter.Milliseconds())
		} else if c.WakeAt != backlog.Never {
			text += fmt.Sprint(" ", c.WakeAt.Milliseconds())
		}
		if c.Refund > 0 {
			text += fmt.Sprint(" refund ", c.Refund)
		}
		if slices.Contains(p.awake, name) && text != p.shown[name] {
			p.shown[name] = text
			all = append(all, text)
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
