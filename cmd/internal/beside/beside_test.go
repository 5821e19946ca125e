package beside_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/beside"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/envoy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const method = rls.RateLimitService_ShouldRateLimit_FullMethodName

// answers are what a service says to the bytes of a call, in bytes.
type answers func(ctx context.Context, in []byte) ([]byte, error)

// serve runs a server with what register adds, and returns a connection to it.
func serve(t *testing.T, register func(*grpc.Server)) *grpc.ClientConn {
	t.Helper()
	s := grpc.NewServer(grpc.WaitForHandlers(true))
	register(s)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		s.Stop()
		<-ended
	})
	return conn
}

// oldService runs a rate limit service.
func oldService(t *testing.T, answer answers) *grpc.ClientConn {
	return serve(t, func(s *grpc.Server) {
		desc := rls.RateLimitService_ServiceDesc
		desc.HandlerType, desc.Metadata = nil, nil
		desc.Methods = []grpc.MethodDesc{{MethodName: "ShouldRateLimit", Handler: func(_ any, ctx context.Context, read func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			in := new(emptypb.Empty)
			if err := read(in); err != nil {
				return nil, err
			}
			out, err := answer(ctx, in.ProtoReflect().GetUnknown())
			return raw(out), err
		}}}
		s.RegisterService(&desc, nil)
	})
}

// raw is a message of these bytes.
func raw(b []byte) *emptypb.Empty {
	m := new(emptypb.Empty)
	m.ProtoReflect().SetUnknown(b)
	return m
}

// drossel decides each descriptor by its attribute user, and counts the hits.
type drossel struct {
	denies func(user string) bool
	hits   atomic.Int64
}

func (d *drossel) CheckTogether(_ context.Context, reqs []policy.Request) []policy.Result {
	all := make([]policy.Result, len(reqs))
	for i, r := range reqs {
		d.hits.Add(r.Cost)
		all[i].Decision = policy.Decision{
			Allowed: !d.denies(r.Attributes["user"]), DecidedBy: policy.Owner, Policy: "edge.user", LimitName: "burst", Limit: 5, Window: time.Minute,
		}
	}
	return all
}

// both runs Drossel beside an old service, and returns a connection to it.
func both(t *testing.T, old grpc.ClientConnInterface, d *drossel, opt beside.Options) (*beside.Service, *grpc.ClientConn) {
	t.Helper()
	opt.Key = func(_, _ string, d *common.RateLimitDescriptor) string { return d.GetEntries()[0].GetValue() }
	service := beside.New(old, opt)
	t.Cleanup(service.Close)
	return service, serve(t, func(s *grpc.Server) { envoy.Register(service.Over(s), d, envoy.Options{}) })
}

func asking(users ...string) *rls.RateLimitRequest {
	in := &rls.RateLimitRequest{Domain: "edge", HitsAddend: 2}
	for _, user := range users {
		in.Descriptors = append(in.Descriptors, &common.RateLimitDescriptor{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: user}}})
	}
	return in
}

func must(t *testing.T, m proto.Message) []byte {
	t.Helper()
	b, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// deniesAs answers like envoyproxy/ratelimit with a limit of 3 a minute for users that begin with a word.
func deniesAs(begins string) answers {
	return func(_ context.Context, b []byte) ([]byte, error) {
		in, out := new(rls.RateLimitRequest), &rls.RateLimitResponse{OverallCode: rls.RateLimitResponse_OK}
		if err := proto.Unmarshal(b, in); err != nil {
			return nil, err
		}
		for _, d := range in.GetDescriptors() {
			s := &rls.RateLimitResponse_DescriptorStatus{
				Code:               rls.RateLimitResponse_OK,
				CurrentLimit:       &rls.RateLimitResponse_RateLimit{RequestsPerUnit: 3, Unit: rls.RateLimitResponse_RateLimit_MINUTE},
				DurationUntilReset: durationpb.New(20 * time.Second),
			}
			if strings.HasPrefix(d.GetEntries()[0].GetValue(), begins) {
				s.Code, out.OverallCode = rls.RateLimitResponse_OVER_LIMIT, rls.RateLimitResponse_OVER_LIMIT
			}
			out.Statuses = append(out.Statuses, s)
		}
		return proto.Marshal(out)
	}
}

// settled waits until a number of descriptors and calls has been counted, and returns the report.
func settled(t *testing.T, s *beside.Service, want uint64) (r beside.Report) {
	t.Helper()
	for ctx := t.Context(); ; {
		r = s.Report()
		var n uint64
		for _, p := range r.Policies {
			n += p.Agreed + p.OldDenied + p.DrosselDenied + p.NotCompared
		}
		if n >= want {
			return r
		}
		select {
		case <-ctx.Done():
			t.Fatal("it ended")
		case <-time.After(time.Millisecond):
		}
	}
}

// TestSameBytes: the old service gets the bytes of Envoy, which need not be UTF-8, and Envoy gets those of the old service.
func TestSameBytes(t *testing.T) {
	metadata, err := structpb.NewStruct(map[string]any{"a": 1, "b": "x", "c": []any{true}, "d": nil, "e": map[string]any{"f": 1, "g": 2}})
	if err != nil {
		t.Fatal(err)
	}
	newer := protowire.AppendString(protowire.AppendTag(nil, 900, protowire.BytesType), "of a later version")
	want := append(must(t, &rls.RateLimitResponse{
		OverallCode: rls.RateLimitResponse_OVER_LIMIT,
		Statuses: []*rls.RateLimitResponse_DescriptorStatus{{
			Code: rls.RateLimitResponse_OVER_LIMIT, DurationUntilReset: durationpb.New(17 * time.Second),
			CurrentLimit: &rls.RateLimitResponse_RateLimit{Name: "a", RequestsPerUnit: 3, Unit: rls.RateLimitResponse_RateLimit_MINUTE},
		}},
		ResponseHeadersToAdd: []*core.HeaderValue{{Key: "RateLimit-Limit", Value: "3"}}, RequestHeadersToAdd: []*core.HeaderValue{{Key: "x", Value: "y"}},
		RawBody: []byte("\xff"), DynamicMetadata: metadata, Quota: &rls.RateLimitResponse_Quota{Requests: 4, Id: "q"},
	}), newer...)
	got := make(chan []byte, 1)
	old := oldService(t, func(_ context.Context, in []byte) ([]byte, error) {
		got <- bytes.Clone(in)
		return want, nil
	})
	d := &drossel{denies: func(string) bool { return false }}
	service, envoy := both(t, old, d, beside.Options{})
	sent := append(bytes.Replace(must(t, asking("a???z")), []byte("???"), []byte("\xff\xfe\x80"), 1), newer...)
	answer := new(emptypb.Empty)
	if err := envoy.Invoke(t.Context(), method, raw(sent), answer); err != nil {
		t.Fatal(err)
	}
	if in := <-got; !bytes.Equal(in, sent) {
		t.Errorf("the old service got\n%q, want\n%q", in, sent)
	}
	if out := answer.ProtoReflect().GetUnknown(); !bytes.Equal(out, want) {
		t.Errorf("Envoy got\n%q, want\n%q", out, want)
	}
	if r := settled(t, service, 1); r.Policies[0].OldDenied != 1 || r.Policies[0].Keys[0].Key != "a\uf7ff\uf7fe\uf780z" {
		t.Errorf("%+v", r)
	}
}

// TestSameError: Envoy gets the status of the old service, with its details, also if it has none of our codes.
func TestSameError(t *testing.T) {
	want, err := status.New(codes.Unknown, "redis: connection refused").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	old := oldService(t, func(context.Context, []byte) ([]byte, error) { return nil, want.Err() })
	service, envoy := both(t, old, &drossel{denies: func(string) bool { return false }}, beside.Options{})
	_, err = rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking("ann"))
	if diff := cmp.Diff(want.Proto(), status.Convert(err).Proto(), protocmp.Transform()); diff != "" {
		t.Error(diff)
	}
	if r := settled(t, service, 1); r.NotCompared["old_failed"] != 1 || r.Policies[0].NotCompared != 1 {
		t.Errorf("%+v", r)
	}
}

// TestReport: each descriptor counts for its policy, and those that differ for their key, whoever answers Envoy. Both services are asked once.
func TestReport(t *testing.T) {
	for _, drosselAnswers := range []bool{false, true} {
		var asked atomic.Int64
		denies := deniesAs("old")
		old := oldService(t, func(ctx context.Context, in []byte) ([]byte, error) {
			asked.Add(1)
			return denies(ctx, in)
		})
		d := &drossel{denies: func(user string) bool { return user == "new" }}
		service, envoy := both(t, old, d, beside.Options{DrosselAnswers: drosselAnswers})
		for _, tt := range []struct {
			users          []string
			byOld, byDross rls.RateLimitResponse_Code
		}{
			{[]string{"ann"}, rls.RateLimitResponse_OK, rls.RateLimitResponse_OK},
			{[]string{"old1"}, rls.RateLimitResponse_OVER_LIMIT, rls.RateLimitResponse_OK},
			{[]string{"old1"}, rls.RateLimitResponse_OVER_LIMIT, rls.RateLimitResponse_OK},
			{[]string{"ann", "new"}, rls.RateLimitResponse_OK, rls.RateLimitResponse_OVER_LIMIT},
			{[]string{"old2", "ann", "new"}, rls.RateLimitResponse_OVER_LIMIT, rls.RateLimitResponse_OVER_LIMIT},
		} {
			out, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking(tt.users...))
			want := tt.byOld
			if drosselAnswers {
				want = tt.byDross
			}
			if err != nil || out.GetOverallCode() != want {
				t.Errorf("%q: %v, %v, want %v", tt.users, out, err, want)
			}
		}
		want := beside.Report{
			Answers: map[bool]string{false: "old", true: "drossel"}[drosselAnswers],
			Policies: []beside.PolicyReport{{Policy: "edge.user", Agreed: 3, OldDenied: 3, DrosselDenied: 2, Keys: []beside.KeyReport{
				{Key: "new", DrosselDenied: 2, OldLimit: "3/minute", DrosselLimit: "5/minute"},
				{Key: "old1", OldDenied: 2, OldLimit: "3/minute", DrosselLimit: "5/minute"},
				{Key: "old2", OldDenied: 1, OldLimit: "3/minute", DrosselLimit: "5/minute"},
			}}},
			NotCompared: map[string]uint64{"busy": 0, "old_late": 0, "old_failed": 0, "old_unclear": 0, "drossel_failed": 0},
		}
		if diff := cmp.Diff(want, settled(t, service, 8)); diff != "" {
			t.Errorf("Drossel answers: %v: %s", drosselAnswers, diff)
		}
		if asked.Load() != 5 || d.hits.Load() != 16 {
			t.Errorf("the old service was asked %d times and Drossel for %d hits, want 5 and 16", asked.Load(), d.hits.Load())
		}
	}
}

// TestModes: answers of the old service that let a request pass, or don't say which descriptor they deny.
func TestModes(t *testing.T) {
	over := &rls.RateLimitResponse_DescriptorStatus{Code: rls.RateLimitResponse_OVER_LIMIT}
	ok := &rls.RateLimitResponse_DescriptorStatus{Code: rls.RateLimitResponse_OK}
	for name, tt := range map[string]struct {
		users  []string
		says   *rls.RateLimitResponse
		agreed uint64
		missed string
	}{
		"shadow mode":           {[]string{"ann"}, &rls.RateLimitResponse{OverallCode: rls.RateLimitResponse_OK, Statuses: []*rls.RateLimitResponse_DescriptorStatus{over}}, 1, ""},
		"one, without a status": {[]string{"ann"}, &rls.RateLimitResponse{OverallCode: rls.RateLimitResponse_OVER_LIMIT}, 0, ""},
		"no status":             {[]string{"ann", "bob"}, &rls.RateLimitResponse{OverallCode: rls.RateLimitResponse_OVER_LIMIT}, 0, "old_unclear"},
		"nothing is over":       {[]string{"ann", "bob"}, &rls.RateLimitResponse{OverallCode: rls.RateLimitResponse_OVER_LIMIT, Statuses: []*rls.RateLimitResponse_DescriptorStatus{ok, ok}}, 0, "old_unclear"},
		"no code":               {[]string{"ann"}, &rls.RateLimitResponse{}, 0, "old_unclear"},
	} {
		b := must(t, tt.says)
		old := oldService(t, func(context.Context, []byte) ([]byte, error) { return b, nil })
		service, envoy := both(t, old, &drossel{denies: func(string) bool { return false }}, beside.Options{})
		if _, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking(tt.users...)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		r := settled(t, service, 1)
		if r.Policies[0].Agreed != tt.agreed || tt.missed != "" && r.NotCompared[tt.missed] != 1 {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

// TestSilentOld: an old service that never answers delays nothing once Drossel answers, and has a bounded number of calls under way.
func TestSilentOld(t *testing.T) {
	machine.Sweep(t)
	var asked atomic.Int64
	old := oldService(t, func(ctx context.Context, _ []byte) ([]byte, error) {
		asked.Add(1)
		<-ctx.Done()
		return nil, ctx.Err()
	})
	d := &drossel{denies: func(string) bool { return false }}
	service, envoy := both(t, old, d, beside.Options{DrosselAnswers: true, MaxUnderWay: 3, Deadline: 2 * time.Second})
	for range 10 {
		if out, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking("ann")); err != nil || out.GetOverallCode() != rls.RateLimitResponse_OK {
			t.Fatal(out, err)
		}
	}
	r := settled(t, service, 10)
	if r.NotCompared["busy"] != 7 || r.NotCompared["old_late"] != 3 || r.Policies[0].NotCompared != 10 || asked.Load() > 3 || d.hits.Load() != 20 {
		t.Errorf("%+v, asked %d times, %d hits", r, asked.Load(), d.hits.Load())
	}
}

// TestSilentDrossel: Envoy gets the old answers while Drossel decides nothing, and Drossel has a bounded number of calls under way.
func TestSilentDrossel(t *testing.T) {
	decide := make(chan struct{})
	d := &drossel{denies: func(string) bool {
		<-decide
		return false
	}}
	service, envoy := both(t, oldService(t, deniesAs("old")), d, beside.Options{MaxUnderWay: 3})
	for range 10 {
		if out, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking("old")); err != nil || out.GetOverallCode() != rls.RateLimitResponse_OVER_LIMIT {
			t.Error(out, err)
		}
	}
	close(decide)
	if r := settled(t, service, 3); r.NotCompared["busy"] != 7 || r.Policies[0].OldDenied != 3 || d.hits.Load() != 6 {
		t.Errorf("%+v, %d hits", r, d.hits.Load())
	}
}

// TestDeadOld: an old service that can't be reached is an error while its answers count, and else none.
func TestDeadOld(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	old, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	for drosselAnswers, want := range map[bool]codes.Code{false: codes.Unavailable, true: codes.OK} {
		d := &drossel{denies: func(string) bool { return false }}
		service, envoy := both(t, old, d, beside.Options{DrosselAnswers: drosselAnswers})
		if _, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking("ann")); status.Code(err) != want {
			t.Errorf("Drossel answers: %v: %v, want %v", drosselAnswers, err, want)
		}
		if r := settled(t, service, 1); r.NotCompared["old_failed"] != 1 || d.hits.Load() != 2 {
			t.Errorf("%+v", r)
		}
	}
}

// TestMetadata: the old service gets the metadata of Envoy, but no token of Drossel. If it is Drossel itself, the call ends.
func TestMetadata(t *testing.T) {
	got := make(chan metadata.MD, 2)
	denies := deniesAs("old")
	old := oldService(t, func(ctx context.Context, in []byte) ([]byte, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		got <- md
		return denies(ctx, in)
	})
	_, envoy := both(t, old, &drossel{denies: func(string) bool { return false }}, beside.Options{})
	for token, want := range map[string][]string{"Bearer drossel_x": nil, "Bearer other": {"Bearer other"}} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", token, "x-drossel-token", "drossel_y", "traceparent", "00-1")
		if _, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(ctx, asking("ann")); err != nil {
			t.Fatal(err)
		}
		md := <-got
		if !slices.Equal(md["authorization"], want) || md["x-drossel-token"] != nil || !slices.Equal(md["traceparent"], []string{"00-1"}) {
			t.Errorf("%s: %v", token, md)
		}
	}
	_, twice := both(t, envoy, &drossel{denies: func(string) bool { return false }}, beside.Options{})
	if _, err := rls.NewRateLimitServiceClient(twice).ShouldRateLimit(t.Context(), asking("ann")); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("a service that asks itself answers %v", err)
	}
}

// TestManyKeys: of many keys that differ once, and a few that differ often, the report has a bounded number, and the few first.
func TestManyKeys(t *testing.T) {
	old := oldService(t, deniesAs("old"))
	service, envoy := both(t, old, &drossel{denies: func(string) bool { return false }}, beside.Options{})
	long := "old" + strings.Repeat("ü", 1000)
	for i := range 20 {
		users := []string{"old-often", long}
		for j := range 50 {
			users = append(users, fmt.Sprint("old", i, "-", j))
		}
		if _, err := rls.NewRateLimitServiceClient(envoy).ShouldRateLimit(t.Context(), asking(users...)); err != nil {
			t.Fatal(err)
		}
	}
	p := settled(t, service, 20*52).Policies[0]
	if len(p.Keys) != beside.MaxKeys || p.OldDenied != 20*52 {
		t.Fatalf("%d keys, %+v", len(p.Keys), p)
	}
	if p.Keys[0].Key != "old-often" || p.Keys[0].OldDenied != 20 || p.Keys[1].Key != "old"+strings.Repeat("ü", 123)+"…" || p.Keys[1].OldDenied != 20 {
		t.Errorf("the first two are %+v", p.Keys[:2])
	}
}
