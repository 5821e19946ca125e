package api

import (
	"cmp"
	"encoding/json"
	"hash/maphash"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

type outageStep struct {
	At               int
	Op, Daemon, Want string
	Request          map[string]any
	RetryAfter       int `json:"retry_after"`
}

func mustHave[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (s outageStep) request() policy.Request {
	fields := map[string]any{"policy": "api", "key": "ann"}
	maps.Copy(fields, s.Request)
	var in struct {
		policy.Request
		Limit     *struct{ Rate string }
		RequestID string `json:"request_id"`
		IsLook    bool   `json:"check_only"`
	}
	mustHave(0, json.Unmarshal(mustHave(json.Marshal(fields)), &in))
	req := in.Request
	req.ID = in.RequestID
	req.CheckOnly = in.IsLook
	req.Refund = s.Op == "refund"
	if in.Limit != nil {
		limit := mustHave(policy.ParseInlineRate(in.Limit.Rate))
		req.Limit = &limit
	}
	return req
}

func replyOf(answer map[string]any) reply {
	for _, enum := range []string{"decided_by", "refusal"} {
		if name, ok := answer[enum].(string); ok {
			answer[enum] = strings.ToUpper(enum + "_" + name)
		}
	}
	var d drosselv1.Decision
	mustHave(0, protojson.Unmarshal(mustHave(json.Marshal(answer)), &d))
	return reply{decision: mustHave(decisionFromProto(&d))}
}

// TestOutageCases runs the cases that the clients of all languages share.
func TestOutageCases(t *testing.T) {
	var file struct {
		Answers map[string]map[string]any
		Cases   []struct {
			Name       string
			FailClosed bool `json:"fail_closed"`
			Steps      []outageStep
		}
	}
	if err := json.Unmarshal(mustHave(os.ReadFile("../clients/outages.json")), &file); err != nil || len(file.Cases) == 0 {
		t.Fatalf("%d cases: %v", len(file.Cases), err)
	}
	replies := map[string]reply{"busy": tooBusy, "down": {err: policy.ErrUnavailable}}
	for name, answer := range file.Answers {
		replies[name] = replyOf(answer)
	}
	for _, c := range file.Cases {
		for _, check := range []string{"check", "batch"} {
			t.Run(c.Name+"/"+check, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var cfg ClientConfig
					if c.FailClosed {
						cfg.Fallback = FallbackDeny
					}
					f := newScriptedCluster(t, cfg, admits)
					began := time.Now()
					for _, s := range c.Steps {
						time.Sleep(time.Duration(s.At)*time.Second - time.Since(began))
						s.Op = cmp.Or(s.Op, check)
						s.run(t, f, replies[s.Daemon])
					}
				})
			})
		}
	}
}

func (s outageStep) run(t *testing.T, f *scriptedCluster, r reply) {
	f.nodes[0].set(r)
	req := s.request()
	began := time.Now()
	var d policy.Decision
	var err error
	switch s.Op {
	case "refund":
		_, err = f.Check(t.Context(), req)
	case "reset":
		_, err = f.Reset(t.Context(), policy.ResetRequest{
			Policy: req.Policy, Key: req.Key, Parts: req.Parts, Attributes: req.Attributes, Inline: s.Request["inline"] == true,
		})
	default:
		d, err = asks[s.Op](f.Client, t.Context(), req)
	}
	left := max(0, time.Duration(s.RetryAfter)*time.Second-time.Since(began))
	holds := map[string]bool{
		"":           (err == nil) == (r.err == nil),
		"answer":     d == r.decision,
		"fallback":   d.Degraded && d.Node == "" && d.Allowed == (f.cfg.Fallback == FallbackAllow),
		"remembered": d.Degraded && d.Node != "" && !d.Allowed && d.RetryAfter == left && d.Never == (s.RetryAfter == 0),
	}
	if !holds[s.Want] {
		t.Errorf("%+v: got %+v, %v", s, d, err)
	}
}

var exhausted = policy.Decision{DecidedBy: policy.Owner, Window: time.Hour, RetryAfter: time.Hour}

func TestDenialOutlastsSilence(t *testing.T) {
	for _, fallback := range []Fallback{FallbackAllow, FallbackError} {
		forEachAsk(t, func(t *testing.T, ask askFunc) {
			f := newScriptedCluster(t, ClientConfig{Fallback: fallback}, reply{decision: exhausted})
			f.timed(t, ask)
			f.nodes[0].set(hangs)
			for range 100 {
				if d, _ := f.timed(t, ask); d.Allowed || d.Window != time.Hour {
					t.Fatalf("%+v, want the earlier denial", d)
				}
			}
		})
	}
}

func TestDenialMemoryIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &denialMemory{seed: maphash.MakeSeed()}
		for i := range 1000 { // all in one shard
			m.record(0, &someCheck, &exhausted)
			time.Sleep(time.Millisecond)
			m.record(uint64(i+1)*denialShards, &policy.Request{Key: strconv.Itoa(i)}, &exhausted)
			if _, ok := m.recall(0, &someCheck); !ok {
				t.Fatal("other keys have evicted a recent denial")
			}
		}
		if n := len(m.shards[0].byID); n != denialsPerShard {
			t.Errorf("%d denials, want %d", n, denialsPerShard)
		}
	})
}

func TestRepeatedDecisionsAllocateNothing(t *testing.T) {
	m := &denialMemory{seed: maphash.MakeSeed()}
	if n := testing.AllocsPerRun(100, func() {
		m.record(0, &someCheck, &exhausted)
		m.record(1, &someCheck, &admits.decision)
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
