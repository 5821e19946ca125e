package web

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestChangeOutlastsWriteTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := Post("/v1/import", 10, func(*http.Request, *struct{}) (bool, error) {
			time.Sleep(5 * time.Minute)
			return true, nil
		})
		s, l := Server(Handler(nil, Config{Routes: []Route{slow}}), nil), pipeListener{make(chan net.Conn), make(chan struct{})}
		go s.Serve(l)
		defer s.Close()
		client := http.Client{Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) },
		}}
		res, err := client.Post("http://node.invalid/v1/import", "application/json", strings.NewReader("{}"))
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("got %v, %v; want status 200", res, err)
		}
		res.Body.Close()
	})
}
