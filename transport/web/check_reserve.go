package web

import (
	"context"
	"errors"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// ReserveRequest is the body of /v1/reserve: a check plus the fields of a reservation.
type ReserveRequest struct {
	checkBody `only:"policy key key_base64 parts attributes cost costs limit max_wait request_id http"`
	Begin     bool             `json:"begin"`
	Attempt   bool             `json:"attempt,omitempty"`
	Life      *string          `json:"life,omitempty"`
	Known     map[string]int64 `json:"known,omitempty"`
}

// decodeReserve decodes the body of /v1/reserve, and also returns its field "http", or nil. The
// error wraps policy.ErrInvalid and names the field.
func decodeReserve(body []byte) (req policy.ReserveRequest, h *httpBody, err error) {
	r, err := Decode[ReserveRequest](body)
	if err != nil {
		return req, nil, err
	}
	req = policy.ReserveRequest{Begin: r.Begin, Attempt: r.Attempt, Known: r.Known}
	if req.Request, err = r.request(r.HTTP != nil); err != nil {
		return req, nil, err
	}
	if err := door.Reservable(&req.Request); err != nil {
		return req, nil, invalid(err)
	}
	req.Life, err = ParseDuration("life", r.Life)
	return req, r.HTTP, err
}

// updateBody has the field that the calls on an existing reservation share.
type updateBody struct {
	ID string `json:"id"`
}

func (b updateBody) id() string { return b.ID }

type beginBody struct {
	updateBody
	Established bool `json:"established"`
}

type extendBody struct {
	updateBody
	Costs map[string]int64 `json:"costs"`
}

type cancelBody struct {
	updateBody
	Abandoned bool `json:"abandoned"`
	Failed    bool `json:"failed"`
}

// withOutcome marks ctx if the body reports an abandoned request or a backend failure.
func (b *cancelBody) withOutcome(ctx context.Context) context.Context {
	if b.Abandoned {
		return policy.WithAbandonment(ctx)
	}
	if b.Failed {
		return policy.WithFailure(ctx)
	}
	return ctx
}

type settleBody struct {
	cancelBody
	Used      map[string]int64 `json:"used"`
	Estimated bool             `json:"estimated"`
	Served    *servedBody      `json:"served"`
}

type servedBody struct {
	policy.Served `only:"model service_tier cache_read cache_write cache_write_1h prompt_tokens"`
	Extras        *struct {
		policy.Extras `only:"media tools"`
	} `json:"extras"`
}

// Reservation is the JSON form of a policy.Reservation. If nothing was reserved, only the
// decision is present.
type Reservation struct {
	Decision
	ID    string           `json:"id,omitempty"`
	Costs map[string]int64 `json:"costs,omitzero"`
	Life  *seconds         `json:"life,omitempty"`
}

func newReservation(r policy.Reservation) Reservation {
	out := Reservation{Decision: NewDecision(r.Decision), ID: r.ID, Costs: r.Costs}
	if r.Allowed && out.Costs == nil {
		out.Costs = map[string]int64{}
	}
	if r.Allowed || r.Life > 0 {
		life := seconds(r.Life)
		out.Life = &life
	}
	return out
}

// Settlement is the JSON form of a policy.Settlement.
type Settlement struct {
	Used      map[string]int64 `json:"used"`
	Estimated bool             `json:"estimated"`
	Repeated  bool             `json:"repeated"`
}

func newSettlement(s policy.Settlement) Settlement {
	if s.Used == nil {
		s.Used = map[string]int64{}
	}
	return Settlement{s.Used, s.Estimated, s.Repeated}
}

// reservations serves the routes of reservations.
type reservations struct {
	*server
	of door.Reservations
}

func (s reservations) routes() []Route {
	return []Route{
		{Method: http.MethodPost, Path: "/v1/reserve", Serve: s.reserve},
		updateRoute("/v1/begin", s.begin),
		updateRoute("/v1/extend", s.extend),
		updateRoute("/v1/settle", s.settle),
		updateRoute("/v1/cancel", s.cancel),
	}
}

func (s reservations) reserve(w http.ResponseWriter, r *http.Request) error {
	body, err := readBody(w, r, maxCheckBytes)
	if err != nil {
		return err
	}
	req, h, err := decodeReserve(body)
	if err != nil {
		return err
	}
	var made policy.Reservation
	reserve := func(ctx context.Context, completed policy.Request) (_ policy.Decision, err error) {
		req.Request = completed
		made, err = s.of.Reserve(ctx, req)
		return made.Decision, err
	}
	maxWait := req.MaxWait
	beginWait(w, maxWait)
	v, err := s.decide(r.Context(), req.Request, h, preferences{}, reserve)
	endWait(w, maxWait)
	if err != nil {
		return err
	}
	out := newReservation(made)
	if out.HTTP = s.responseTo(h, &v); out.HTTP != nil {
		out.HTTP.HoldsSlot = made.Allowed && (made.HoldsSlot || s.needsSlot(req.Request))
	}
	return WriteJSON(w, out)
}

var errNoID = invalid(errors.New("id: want the reservation ID that /v1/reserve returned"))

// updateRoute is like Post for a call on an existing reservation. Like a check, it ignores the content type.
func updateRoute[In interface{ id() string }, Out any](path string, do func(context.Context, *In) (Out, error)) Route {
	return Route{Method: http.MethodPost, Path: path, Serve: func(w http.ResponseWriter, r *http.Request) error {
		in, err := readInto[In](w, r, maxCheckBytes)
		if err != nil {
			return err
		}
		if (*in).id() == "" {
			return errNoID
		}
		out, err := do(r.Context(), in)
		if err != nil {
			return err
		}
		return WriteJSON(w, out)
	}}
}

func (s reservations) begin(ctx context.Context, in *beginBody) (Reservation, error) {
	if in.Established {
		ctx = policy.AsEstablished(ctx)
	}
	begun, err := s.of.Begin(ctx, in.ID)
	return newReservation(begun), err
}

func (s reservations) extend(ctx context.Context, in *extendBody) (Reservation, error) {
	extended, err := s.of.Extend(ctx, in.ID, in.Costs)
	return newReservation(extended), err
}

func (s reservations) settle(ctx context.Context, in *settleBody) (Settlement, error) {
	if in.Estimated {
		ctx = policy.AsEstimate(ctx)
	}
	if served := in.Served; served != nil {
		if served.Extras != nil {
			served.Served.Extras = &served.Extras.Extras
		}
		ctx = policy.WithServed(ctx, served.Served)
	}
	settled, err := s.of.Settle(in.withOutcome(ctx), in.ID, in.Used)
	return newSettlement(settled), err
}

func (s reservations) cancel(ctx context.Context, in *cancelBody) (struct{}, error) {
	return struct{}{}, s.of.Cancel(in.withOutcome(ctx), in.ID)
}
