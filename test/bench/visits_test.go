package bench

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// visitSizes tells how many addresses of a real access log sent so many requests.
var visitSizes = [...]struct{ requests, addresses int }{
	{1, 680}, {2, 324}, {3, 70}, {4, 48}, {5, 42}, {6, 312}, {7, 88}, {8, 28}, {9, 25},
	{10, 12}, {12, 24}, {16, 22}, {23, 19}, {33, 24}, {41, 12}, {56, 7}, {91, 7}, {369, 4},
}

// A visit is an address, and the number of requests that it has yet to send.
type visit struct{ address, left int }

// A siteLoad is a rate of requests, and how they are spread over addresses.
type siteLoad struct {
	perSecond int
	// pages lets each visitor send pageRequests a second instead of one, as a browser does that loads pages.
	pages bool
	// abuser lets one more address, which is far above its limit, send one in abuserOneIn requests.
	abuser bool
}

const (
	pageRequests  = 20
	abuserOneIn   = 20
	abuserAddress = 0 // no visitor has it
)

// name returns the name of the load's benchmark, and its description in the table.
func (l siteLoad) name() (benchmark, description string) {
	rate := fmt.Sprintf("%d a second", l.perSecond)
	switch {
	case l.pages:
		return "pages", fmt.Sprintf("%s, %d from each visitor", rate, pageRequests)
	case l.abuser:
		return "abuser", rate + ", with one abuser"
	}
	return fmt.Sprint("rate=", l.perSecond), rate
}

// visitors generate the requests of a public site. Each is replaced by a new address when its visit ends.
// All visitors with the same load send the same requests.
type visitors struct {
	siteLoad
	random    *rand.Rand
	sizes     []int
	active    []visit
	addresses int
}

func newVisitors(load siteLoad) *visitors {
	v := &visitors{siteLoad: load, random: rand.New(rand.NewPCG(1, 2))}
	var remainders []int // of visits that are in progress, among which the long ones are more frequent
	for _, size := range visitSizes {
		for range size.addresses {
			v.sizes = append(v.sizes, size.requests)
			for left := range size.requests {
				remainders = append(remainders, left)
			}
		}
	}
	active := load.perSecond
	if load.pages {
		active /= pageRequests
	}
	for range active {
		v.active = append(v.active, v.newVisit(remainders))
	}
	return v
}

func (v *visitors) newVisit(sizes []int) visit {
	v.addresses++
	return visit{v.addresses, sizes[v.random.IntN(len(sizes))]}
}

func requestFrom(address int) string {
	return "GET / HTTP/1.1\r\nHost: a.example\r\nX-Forwarded-For: " + customerAddress(address) + "\r\n\r\n"
}

func (v *visitors) nextAddress() int {
	if v.abuser && v.random.IntN(abuserOneIn) == 0 {
		return abuserAddress
	}
	next := &v.active[v.random.IntN(len(v.active))]
	if next.left == 0 {
		*next = v.newVisit(v.sizes)
	}
	next.left--
	return next.address
}

// send sends requests for d, at random times and to random instances, without waiting for earlier answers.
// A denial is no error.
func (v *visitors) send(instances []func(request string) error, d time.Duration) (sum served, err error) {
	perSecond := float64(v.perSecond)
	sum.checks = int(perSecond * d.Seconds())
	sum.latencies = make([]time.Duration, sum.checks)
	errs := make([]error, sum.checks)
	var calls sync.WaitGroup
	begun := time.Now()
	due := begun
	for i := range sum.checks {
		due = due.Add(time.Duration(v.random.ExpFloat64() / perSecond * float64(time.Second)))
		<-time.After(time.Until(due))
		instance, request := instances[v.random.IntN(len(instances))], requestFrom(v.nextAddress())
		calls.Go(func() {
			sent := time.Now()
			if err := instance(request); !errors.Is(err, errOverLimit) {
				errs[i] = err
			}
			sum.latencies[i] = time.Since(sent)
		})
	}
	calls.Wait()
	sum.took = time.Since(begun)
	return sum, cmp.Or(errs...)
}
