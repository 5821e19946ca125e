// Cluster is a service whose instances share one limit, and hand their counts over when they end. Start
// three on one machine:
//
//	all=127.0.0.1:7906,127.0.0.1:7916,127.0.0.1:7926
//	for i in 0 1 2; do
//	  go run ./cluster -gossip 127.0.0.1:79${i}6 -join $all -http 127.0.0.1:808$i -admin 127.0.0.1:708$i &
//	done
//
// Then run drossel members, or open http://127.0.0.1:7080/ui. On several machines, give all instances the
// same DROSSEL_SECRET. The example does not persist its counts.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/drossel-dev/drossel/cmd/drossel/admin"
	"github.com/drossel-dev/drossel/node/limit"
)

var (
	label     = flag.String("label", "drossel", "name of the cluster")
	gossip    = flag.String("gossip", "127.0.0.1:7946", "address at which the other instances reach this one")
	join      = flag.String("join", "127.0.0.1:7946", "gossip addresses of all instances, separated by commas")
	httpAddr  = flag.String("http", "127.0.0.1:8080", "address of the service")
	adminAddr = flag.String("admin", "127.0.0.1:7080", "address of the dashboard, metrics and admin API")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	limiter, err := limit.New(limit.Config{Rate: "3/min", Policy: "api", Cluster: limit.Cluster{
		Label: *label, Gossip: *gossip, Join: strings.Split(*join, ","), Secret: []byte(os.Getenv("DROSSEL_SECRET")),
	}})
	if err != nil {
		return err
	}
	defer limiter.Close()
	dashboard, err := admin.Handler(limiter.Node(), admin.Config{})
	if err != nil {
		return err
	}
	adminListener, err := net.Listen("tcp", *adminAddr)
	if err != nil {
		return err
	}
	go http.Serve(adminListener, dashboard)

	hello := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") })
	return limiter.Run(&http.Server{Addr: *httpAddr, Handler: limiter.Handler(hello)}) // until SIGTERM
}
