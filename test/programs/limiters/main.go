// Command limiters is a service that limits requests with Go's rate limiting libraries for Redis.
// TestRedisClients in test/e2e points it at the Redis listener.
//
// service.mjs, service.py and service.rb do the same with the libraries of their languages. Each
// service takes the address of a Redis listener as its argument, prints its own address, and serves
//
//	GET /LIBRARY/CLIENT/LIMIT/SECONDS/KEY/VERB
//
// The verb hit counts a request, peek reads the count, and reset deletes it. Some libraries have
// more verbs. The status is 200, 429 if a hit is denied, or 500 with the library's error.
// X-RateLimit-Remaining is the remainder that the library reports.
//
// A service does not check the results, and is not specific to Drossel.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"github.com/ulule/limiter/v3"
	store "github.com/ulule/limiter/v3/drivers/store/redis"
)

// timeout replaces the clients' default timeouts. After a timeout they retry a hit, which would
// then count twice.
const timeout = time.Minute

type request struct {
	client    redis.UniversalClient
	limit     int
	window    time.Duration
	key, verb string
}

var libraries = map[string]func(context.Context, request) (denied bool, remaining int64, err error){
	"redis_rate": redisRate, "ulule": ulule, "CL.THROTTLE": throttle,
}

// costs are the tokens that the verbs take from a bucket.
var costs = map[string]int{"hit": 1, "peek": 0, "refund": -1}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: limiters HOST:PORT")
	}
	clients := make(map[string]redis.UniversalClient)
	for _, protocol := range []int{2, 3} {
		options := redis.UniversalOptions{
			Addrs: os.Args[1:], Protocol: protocol, DialTimeout: timeout, ReadTimeout: timeout,
		}
		clients[fmt.Sprint("go-redis-resp", protocol)] = redis.NewClient(options.Simple())
		clients[fmt.Sprint("go-redis-cluster-resp", protocol)] = redis.NewClusterClient(options.Cluster())
	}
	http.HandleFunc("/{library}/{client}/{limit}/{seconds}/{key}/{verb}", func(w http.ResponseWriter, r *http.Request) {
		ask, client := libraries[r.PathValue("library")], clients[r.PathValue("client")]
		limit, _ := strconv.Atoi(r.PathValue("limit"))
		seconds, _ := strconv.Atoi(r.PathValue("seconds"))
		if ask == nil || client == nil || limit <= 0 || seconds <= 0 {
			http.NotFound(w, r)
			return
		}
		req := request{client, limit, time.Duration(seconds) * time.Second, r.PathValue("key"), r.PathValue("verb")}
		denied, remaining, err := ask(r.Context(), req)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("X-RateLimit-Remaining", fmt.Sprint(remaining))
		if denied {
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(l.Addr())
	log.Fatal(http.Serve(l, nil))
}

func redisRate(ctx context.Context, r request) (bool, int64, error) {
	l := redis_rate.NewLimiter(r.client)
	allow, cost := l.AllowN, costs[r.verb]
	switch r.verb {
	case "reset":
		return false, 0, l.Reset(ctx, r.key)
	case "block":
		allow, cost = l.AllowAtMost, r.limit+1
	}
	res, err := allow(ctx, r.key, redis_rate.Limit{Rate: r.limit, Burst: r.limit, Period: r.window}, cost)
	if err != nil {
		return false, 0, err
	}
	return cost > 0 && res.Allowed == 0, int64(res.Remaining), nil
}

func ulule(ctx context.Context, r request) (bool, int64, error) {
	s, err := store.NewStore(r.client)
	if err != nil {
		return false, 0, err
	}
	l := limiter.New(s, limiter.Rate{Limit: int64(r.limit), Period: r.window})
	ask := l.Get
	switch r.verb {
	case "peek":
		ask = l.Peek
	case "reset":
		ask = l.Reset
	}
	res, err := ask(ctx, r.key)
	return res.Reached, res.Remaining, err
}

func throttle(ctx context.Context, r request) (bool, int64, error) {
	if r.verb == "reset" {
		return false, 0, r.client.Del(ctx, r.key).Err()
	}
	seconds := int(r.window.Seconds())
	reply, err := r.client.Do(ctx, "CL.THROTTLE", r.key, r.limit-1, r.limit, seconds, costs[r.verb]).Int64Slice()
	if err != nil {
		return false, 0, err
	}
	return reply[0] == 1, reply[2], nil
}
