package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// desk makes reservations that say what it was asked.
type desk struct {
	asked   any
	served  policy.Served
	made    policy.Reservation
	settled policy.Settlement
	err     error
}

func (d *desk) Reserve(_ context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	d.asked = r
	return d.made, d.err
}

// about is a call about a reservation that was made.
type about struct {
	Call, ID string
	Units    map[string]int64
}

func (d *desk) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	d.asked = about{"begin", id, nil}
	if policy.IsEstablished(ctx) {
		d.asked = about{"establish", id, nil}
	}
	return d.made, d.err
}

func (d *desk) Extend(_ context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	d.asked = about{"extend", id, to}
	return d.made, d.err
}

func (d *desk) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	d.asked, d.served = about{"settle", id, used}, policy.ServedOf(ctx)
	return d.settled, d.err
}

func (d *desk) Cancel(_ context.Context, id string) error {
	d.asked = about{"cancel", id, nil}
	return d.err
}

// TestReservationsAsked: each route asks for what its body says.
func TestReservationsAsked(t *testing.T) {
	for _, tt := range []struct {
		path, body string
		want       any
	}{
		{"reserve", `{"policy": "tokens", "attributes": {"tenant": "a", "model": "m"}, "costs": {"out": 4096}, "request_id": "r1", "begin": true, "life": "30s"}`,
			policy.ReserveRequest{Request: policy.Request{Policy: "tokens", Attributes: map[string]string{"tenant": "a", "model": "m"},
				Costs: map[string]int64{"out": 4096}, ID: "r1"}, Begin: true, Life: 30 * time.Second}},
		{"reserve", `{"key": "k", "cost": 3, "limit": {"rate": "10/min"}, "life": null}`,
			policy.ReserveRequest{Request: policy.Request{Parts: []string{"k"}, Cost: 3, Limit: &bucket.Limit{Count: 10, Per: time.Minute, Burst: 10}}}},
		{"reserve", `{"known": {"in": 900}}`, policy.ReserveRequest{Known: map[string]int64{"in": 900}}},
		{"reserve", `{}`, policy.ReserveRequest{}},
		{"begin", `{"id": "AbC-_"}`, about{"begin", "AbC-_", nil}},
		{"begin", `{"id": "AbC", "established": true}`, about{"establish", "AbC", nil}},
		{"extend", `{"id": "AbC", "costs": {"out": 1624}}`, about{"extend", "AbC", map[string]int64{"out": 1624}}},
		{"settle", `{"id": "AbC", "used": {"out": 0, "in": "7"}}`, about{"settle", "AbC", map[string]int64{"out": 0, "in": 7}}},
		{"settle", `{"id": "AbC"}`, about{"settle", "AbC", nil}},
		{"settle", `{"id": "AbC", "used": {"out": null}}`, about{"settle", "AbC", map[string]int64{}}},
		{"cancel", `{"id": "AbC"}`, about{"cancel", "AbC", nil}},
	} {
		d := new(desk)
		w := ask(Handler(nil, Config{Reservations: d}), "POST", "/v1/"+tt.path, tt.body)
		if diff := cmp.Diff(tt.want, d.asked); diff != "" || w.Code != http.StatusOK {
			t.Errorf("%s %s: %d %s (-want +got):\n%s", tt.path, tt.body, w.Code, w.Body, diff)
		}
	}
}

// TestReservationsAnswered: what a reservation has is in the answer, and nothing of it if there is none.
func TestReservationsAnswered(t *testing.T) {
	const rest = `"limit":0,"remaining":0,%s"reset_after":"0s","never":false,"limit_name":"","policy":"","decided_by":"unknown","degraded":false,"node":"",` +
		`"window":"0s","overage":false,"unit":"","shadow_denied":false`
	made := policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "AbC", Costs: map[string]int64{"out": 812}, Life: 1500 * time.Millisecond}
	for _, tt := range []struct {
		name, path string
		desk       desk
		want       string
	}{
		{"made", "reserve", desk{made: made}, `{"allowed":true,` + fmt.Sprintf(rest, "") + `,"id":"AbC","costs":{"out":812},"life":"1.5s"}`},
		{"made of nothing", "reserve", desk{made: policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "AbC"}},
			`{"allowed":true,` + fmt.Sprintf(rest, "") + `,"id":"AbC","costs":{},"life":"0s"}`},
		{"denied", "reserve", desk{}, `{"allowed":false,` + fmt.Sprintf(rest, `"retry_after":"0s",`) + `}`},
		{"begun", "begin", desk{made: made}, `{"allowed":true,` + fmt.Sprintf(rest, "") + `,"id":"AbC","costs":{"out":812},"life":"1.5s"}`},
		{"not extended", "extend", desk{made: policy.Reservation{ID: "AbC", Costs: map[string]int64{"out": 1}}},
			`{"allowed":false,` + fmt.Sprintf(rest, `"retry_after":"0s",`) + `,"id":"AbC","costs":{"out":1}}`},
		{"settled", "settle", desk{settled: policy.Settlement{Used: map[string]int64{"out": 0, "in": 7}, Estimated: true}},
			`{"used":{"in":7,"out":0},"estimated":true,"repeated":false}`},
		{"settled before", "settle", desk{settled: policy.Settlement{Repeated: true}}, `{"used":{},"estimated":false,"repeated":true}`},
		{"cancelled", "cancel", desk{}, `{}`},
	} {
		w := ask(Handler(nil, Config{Reservations: &tt.desk}), "POST", "/v1/"+tt.path, `{"id":"x"}`)
		if tt.path == "reserve" {
			w = ask(Handler(nil, Config{Reservations: &tt.desk}), "POST", "/v1/"+tt.path, `{}`)
		}
		if got := strings.TrimSpace(w.Body.String()); w.Code != http.StatusOK || got != tt.want {
			t.Errorf("%s: %d\n got %s\nwant %s", tt.name, w.Code, got, tt.want)
		}
	}
}

// TestReservationsRefused: what is wrong is not asked, and the text says what to do.
func TestReservationsRefused(t *testing.T) {
	for _, tt := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"reserve", `{"refund": true}`, 400, `unknown field \"refund\"`},
		{"reserve", `{"check_only": true}`, 400, `unknown field \"check_only\"`},
		{"reserve", `{"ago": "1s"}`, 400, `unknown field \"ago\"`},
		{"reserve", `{"cost": 0}`, 400, "must consume tokens"},
		{"reserve", `{"started": true}`, 400, `unknown field \"started\"`},
		{"reserve", `{"begin": 1}`, 400, "begin: want true or false, not 1"},
		{"reserve", `{"life": "soon"}`, 400, `life: \"soon\", want a duration such as \"12.5s\"`},
		{"reserve", `{"life": 30}`, 400, "life: want a string, not 30"},
		{"reserve", `{"policy": "` + strings.Repeat("x", maxCheckBytes) + `"}`, 413, "too_large"},
		{"begin", `{}`, 400, "id: want the reservation ID"},
		{"begin", `{"id": ""}`, 400, "id: want the reservation ID"},
		{"begin", `{"id": "a", "costs": {}}`, 400, `unknown field \"costs\"`},
		{"extend", `{"id": "a", "cost": {"out": 1}}`, 400, `did you mean \"costs\"?`},
		{"extend", `{"id": "a", "costs": {"out": 1.5}}`, 400, "costs.out: want a whole number"},
		{"settle", `{"id": "a", "costs": {"out": 1}}`, 400, `unknown field \"costs\", known fields: abandoned, estimated, failed, id, served, used`},
		{"settle", `{"id": "` + strings.Repeat("x", maxCheckBytes) + `"}`, 413, "too_large"},
		{"settle", ``, 400, "empty"},
		{"cancel", `{"id": 5}`, 400, "id: want a string, not 5"},
	} {
		d := new(desk)
		w := ask(Handler(nil, Config{Reservations: d}), "POST", "/v1/"+tt.path, tt.body)
		if w.Code != tt.status || !strings.Contains(w.Body.String(), tt.want) || d.asked != nil {
			t.Errorf("%s %.60s: %d %s, want %d %s", tt.path, tt.body, w.Code, w.Body, tt.status, tt.want)
		}
	}
	for _, path := range []string{"reserve", "begin", "extend", "settle", "cancel"} {
		for err, status := range map[error]int{
			fmt.Errorf("%w: the time of this id is over", policy.ErrInvalid): 400, policy.ErrUnknownPolicy: 404, policy.ErrUnavailable: 503,
			context.DeadlineExceeded: 503, errors.New("dial 10.0.0.7: refused"): 500,
		} {
			w := ask(Handler(nil, Config{Reservations: &desk{err: err}}), "POST", "/v1/"+path, map[bool]string{true: `{}`, false: `{"id": "a"}`}[path == "reserve"])
			if w.Code != status || strings.Contains(w.Body.String(), "10.0.0.7") || strings.Contains(w.Body.String(), `"id"`) {
				t.Errorf("%s failing with %v: %d %s, want %d", path, err, w.Code, w.Body, status)
			}
		}
		if w := ask(Handler(deciding(policy.Decision{}, nil), Config{}), "POST", "/v1/"+path, `{}`); w.Code != http.StatusNotFound {
			t.Errorf("%s without reservations: %d, want 404", path, w.Code)
		}
		if w := ask(Handler(nil, Config{Reservations: new(desk)}), "GET", "/v1/"+path, ""); w.Code != http.StatusMethodNotAllowed {
			t.Errorf("GET %s: %d, want 405", path, w.Code)
		}
	}
}

// What is accepted as a reservation means what it does as a check, and what encoding/json reads in it.
func FuzzDecodeReserve(f *testing.F) {
	f.Add([]byte(`{"policy":"tokens","attributes":{"tenant":"a"},"costs":{"out":"4096"},"request_id":"r1","begin":true,"life":"30s"}`))
	f.Add([]byte(`{"key":"a","cost":1e3,"life":null}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		got, _, err := decodeReserve(body)
		if err != nil {
			if !errors.Is(err, policy.ErrInvalid) {
				t.Fatalf("%q: %v is not ErrInvalid", body, err)
			}
			return
		}
		var plain map[string]any
		if err := json.Unmarshal(body, &plain); err != nil {
			t.Fatalf("%q is accepted, and not JSON: %v", body, err)
		}
		life, _ := plain["life"].(string)
		if d, err := time.ParseDuration(life); got.Begin != (plain["begin"] == true) || life != "" && (err != nil || d != got.Life) || life == "" && got.Life != 0 {
			t.Errorf("%q is read as %+v", body, got)
		}
		maps.DeleteFunc(plain, func(name string, _ any) bool { return name == "begin" || name == "life" || name == "known" })
		rest, err := json.Marshal(plain)
		if err != nil {
			t.Fatal(err)
		}
		if want, _, err := decodeCheck(rest, 0); err == nil { // numbers of more than 53 bits are others now
			want.Cost, want.Costs, want.Limit = got.Cost, got.Costs, got.Limit
			if diff := cmp.Diff(want, got.Request); diff != "" {
				t.Errorf("%q (-want +got):\n%s", body, diff)
			}
		}
	})
}

// Whatever the body, a call about a reservation is refused, or has the id and the numbers that encoding/json reads in it.
func FuzzDecodeReserved(f *testing.F) {
	f.Add([]byte(`{"id":"AbC","used":{"out":97,"in":"3"}}`))
	f.Add([]byte(`{"id":"AbC","used":null}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		settled, err := Decode[settleBody](body)
		if err != nil {
			if !errors.Is(err, policy.ErrInvalid) || settled != nil {
				t.Fatalf("%q: %v, %v", body, settled, err)
			}
			return
		}
		id, used := settled.ID, settled.Used
		var plain struct {
			ID   string
			Used map[string]any
		}
		if err := json.Unmarshal(body, &plain); err != nil || plain.ID != id {
			t.Fatalf("%q is read as %q: %v", body, id, err)
		}
		for unit, n := range plain.Used {
			if got, ok := used[unit]; ok == (n == nil) || ok && n != float64(got) && n != fmt.Sprint(got) {
				t.Errorf("%q: %q is read as %d, %v", body, unit, got, ok)
			}
		}
	})
}

func TestSettleServed(t *testing.T) {
	d := new(desk)
	h := Handler(nil, Config{Reservations: d})
	w := ask(h, "POST", "/v1/settle", `{"id": "AbC", "served": {"model": "m", "service_tier": "flex", "cache_read": 4, `+
		`"cache_write": 3, "cache_write_1h": 2, "prompt_tokens": 9}}`)
	if want := (policy.Served{Model: "m", ServiceTier: "flex", CacheRead: 4, CacheWrite: 3, CacheWrite1h: 2, PromptTokens: 9}); d.served != want {
		t.Errorf("%d %s: served %+v", w.Code, w.Body, d.served)
	}
	ask(h, "POST", "/v1/settle", `{"id": "AbC", "served": {"extras": {"media": {"audio_input": 2}, "tools": {"web_search": 1}}}}`)
	if e := d.served.Extras; e == nil || e.Media["audio_input"] != 2 || e.Tools["web_search"] != 1 {
		t.Errorf("extras: %+v", e)
	}
	if w := ask(h, "POST", "/v1/settle", `{"id": "AbC", "served": {"cache_reads": 4}}`); w.Code != http.StatusBadRequest {
		t.Errorf("an unknown field: %d %s", w.Code, w.Body)
	}
}
