// Command matched times the middleware with matched policies. For each line of its input it takes one
// turn, and prints the nanoseconds of a request. It does not compare: BenchmarkMatchedBefore does.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"

	"github.com/drossel-dev/drossel/test/bench/internal/web"
	"github.com/drossel-dev/drossel/transport/middleware"
)

func main() {
	n, err := web.Start(web.PublicAPI)
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	load := web.NewLoad(middleware.New(n, middleware.Options{}))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		ns, err := load.Turn()
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(ns)
	}
}
