package server

import (
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/transport/door"
)

func TestOverloadAnswerSuitsCaller(t *testing.T) {
	ls := &listeners{shares: newShares(0, 0, slog.New(slog.DiscardHandler))}
	for _, c := range []struct {
		api, agent string
		want       codes.Code
	}{
		{door.HTTP, "", codes.Unavailable},
		{door.Auth, "", codes.Unavailable},
		{door.GRPC, "drossel-client (busy-aware) grpc-go/1.85.0", codes.Unavailable},
		{door.Envoy, "", codes.DeadlineExceeded},
	} {
		err := ls.shedding(c.api).Busy(metadata.NewIncomingContext(t.Context(), metadata.Pairs("user-agent", c.agent)))
		if door.Code(err) != c.want || !strings.Contains(err.Error(), "too many checks") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
