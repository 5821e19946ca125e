package api

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// clerk keeps what it was asked, and answers what it is told to.
type clerk struct {
	asked   any
	made    policy.Reservation
	settled policy.Settlement
	err     error
}

// about is a call about a reservation that was made.
type about struct {
	Call, ID string
	Units    map[string]int64
}

func (c *clerk) Reserve(_ context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	c.asked = r
	return c.made, c.err
}
func (c *clerk) Begin(_ context.Context, id string) (policy.Reservation, error) {
	c.asked = about{"begin", id, nil}
	return c.made, c.err
}
func (c *clerk) Extend(_ context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	c.asked = about{"extend", id, to}
	return c.made, c.err
}
func (c *clerk) Settle(_ context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	c.asked = about{"settle", id, used}
	return c.settled, c.err
}
func (c *clerk) Cancel(_ context.Context, id string) error {
	c.asked = about{"cancel", id, nil}
	return c.err
}

// serveReservations serves c over a connection in memory until the test ends.
func serveReservations(t *testing.T, c *clerk) drosselv1.ReservationsClient {
	t.Helper()
	lis := bufconn.Listen(1 << 20)
	s := grpc.NewServer()
	RegisterReservations(s, c, nil)
	done := make(chan error, 1)
	go func() { done <- s.Serve(lis) }()
	conn, err := grpc.NewClient("passthrough:///memory", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		s.Stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return drosselv1.NewReservationsClient(conn)
}

func TestReserveRequest(t *testing.T) {
	c := new(clerk)
	client := serveReservations(t, c)
	_, err := client.Reserve(t.Context(), &drosselv1.ReserveRequest{
		Request: &drosselv1.CheckRequest{Policy: "tokens", Key: []byte("\xff"), Costs: map[string]int64{"out": 4096}, RequestId: []byte("r\xff")},
		Begin:   true, Life: durationpb.New(time.Minute),
	})
	want := policy.ReserveRequest{
		Request: policy.Request{Policy: "tokens", Parts: []string{"\xff"}, Costs: map[string]int64{"out": 4096}, ID: "r\xff"}, Begin: true, Life: time.Minute,
	}
	if diff := cmp.Diff(want, c.asked); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if _, err := client.Reserve(t.Context(), nil); err != nil || !cmp.Equal(c.asked, policy.ReserveRequest{}) {
		t.Errorf("a message without anything: %+v, %v", c.asked, err)
	}
	c.asked = nil
	for _, in := range []*drosselv1.ReserveRequest{
		{Request: &drosselv1.CheckRequest{Cost: proto.Int64(0)}}, {Request: &drosselv1.CheckRequest{CheckOnly: true}},
		{Request: &drosselv1.CheckRequest{Refund: true}}, {Request: &drosselv1.CheckRequest{Limit: &drosselv1.Limit{Rate: "bad"}}},
		{Life: &durationpb.Duration{Seconds: 1, Nanos: -1}},
	} {
		if _, err := client.Reserve(t.Context(), in); status.Code(err) != codes.InvalidArgument || c.asked != nil {
			t.Errorf("%v: %v, want INVALID_ARGUMENT", in, err)
		}
	}
}

// TestReservationErrors: each call fails with the code of its error, and a refusal is none.
func TestReservationErrors(t *testing.T) {
	c := new(clerk)
	client := serveReservations(t, c)
	for err, want := range map[error]codes.Code{
		nil: codes.OK, policy.ErrInvalid: codes.InvalidArgument, policy.ErrUnknownPolicy: codes.NotFound, policy.ErrUnavailable: codes.Unavailable,
		errors.New("dial 10.0.0.7: refused"): codes.Internal,
	} {
		c.err = err
		_, reserve := client.Reserve(t.Context(), &drosselv1.ReserveRequest{})
		_, begin := client.Begin(t.Context(), &drosselv1.BeginRequest{Id: "a"})
		_, extend := client.Extend(t.Context(), &drosselv1.ExtendRequest{Id: "a"})
		_, settle := client.Settle(t.Context(), &drosselv1.SettleRequest{Id: "a"})
		_, cancel := client.Cancel(t.Context(), &drosselv1.CancelRequest{Id: "a"})
		for i, got := range []error{reserve, begin, extend, settle, cancel} {
			if status.Code(got) != want {
				t.Errorf("call %d with %v: %v, want %v", i+1, err, got, want)
			}
		}
	}
}

// Whatever a server answers, a client reads a reservation in whose ranges everybody else counts, or none.
func FuzzReadReservation(f *testing.F) {
	for _, r := range []*drosselv1.Reservation{
		{}, {Decision: &drosselv1.Decision{Allowed: true}, Id: "a", Costs: map[string]int64{"out": -1}}, {Decision: &drosselv1.Decision{}, Life: durationpb.New(-1)},
		reservationToProto(policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "a", Costs: map[string]int64{"out": 1}, Life: time.Second}),
	} {
		b, err := proto.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var in drosselv1.Reservation
		if proto.Unmarshal(b, &in) != nil {
			return
		}
		r, err := reservationFromProto(&in)
		if err != nil {
			if !errors.Is(err, errUndecided) {
				t.Errorf("%v: %v", &in, err)
			}
			return
		}
		for unit, n := range r.Costs {
			if n < 0 {
				t.Errorf("%v: %d %s", &in, n, unit)
			}
		}
		if r.Life < 0 || r.RetryAfter < 0 || r.ID != in.GetId() {
			t.Errorf("%v is read as %+v", &in, r)
		}
	})
}

func TestReservationReportsSlot(t *testing.T) {
	for _, holds := range []bool{false, true} {
		c := &clerk{made: policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "a", HoldsSlot: holds}}
		response, err := serveReservations(t, c).Reserve(t.Context(), &drosselv1.ReserveRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := reservationFromProto(response); err != nil || got.HoldsSlot != holds {
			t.Errorf("got %+v, %v; want HoldsSlot %v", got, err, holds)
		}
	}
}
