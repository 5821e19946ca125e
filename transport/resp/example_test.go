package resp_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/resp"
)

func ExampleServer() {
	ctx := context.Background()
	n, err := node.New(node.Config{})
	if err == nil {
		err = n.Start(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	server := resp.NewServer(resp.Config{Cells: n})
	defer server.Close()
	go server.Serve(l)

	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{l.Addr().String()}, DisableCache: true})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fmt.Println(client.Do(ctx, client.B().ClThrottle().Key("ann").MaxBurst(15).CountPerPeriod(30).Period(60).Build()).AsIntSlice())
	// Output: [0 16 15 -1 2] <nil>
}
