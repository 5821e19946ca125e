package cpuquota

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/limit"
)

const policies = `version: 1
api_keys: {required: true, except: [work, login, credits]}
policies:
  work: {key: [user], limits: {requests: 100/min}}
  login: {key: [user], limits: {requests: 5/h}, on_unreachable: deny}
  credits: {key: [user], limits: {requests: {credits: 1000}}}
  keyed: {key: [user], limits: {requests: 100/min}}
`

const (
	redisAddr = "127.0.0.1:6379"
	apiKeys   = 1000
)

// routes are named after their policies. All but the first fail closed.
var routes = []string{"work", "login", "credits", "keyed"}

// A report is the state of an instance.
type report struct {
	node.OwnershipStats
	ShortOfCPU bool
	Guests     int
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func compute(rounds int) {
	var sum [sha256.Size]byte
	for range rounds {
		sum = sha256.Sum256(sum[:])
	}
}

func handle(_ http.ResponseWriter, r *http.Request) {
	rounds, _ := strconv.Atoi(r.FormValue("rounds"))
	compute(rounds)
}

// serve runs an instance until SIGTERM. Without seeds, it counts in Redis.
func serve(ip string, seeds []string) {
	server := &http.Server{Addr: ip + ":8080"}
	if len(seeds) == 0 {
		limitInRedis()
		log.Fatal(server.ListenAndServe())
	}
	limiter := must(limit.New(limit.Config{File: "limits.yaml", DataDir: "none", Cluster: limit.Cluster{
		Gossip: ip + ":7946", Join: seeds, Secret: []byte("sixteen bytes or more"), JoinTimeout: 45 * time.Second,
		MaxOwners: *owners,
	}}))
	limitInCluster(limiter.Node())
	if err := limiter.Run(server); err != nil {
		log.Fatal(err)
	}
}

func limitInCluster(n *node.Node) {
	for _, name := range routes {
		attribute := "user"
		if name == "keyed" {
			attribute = "api_key"
		}
		l := must(limit.New(limit.Config{
			Using: n, Policy: name, Authenticate: name == "keyed",
			Attributes: func(r *http.Request) map[string]string { return map[string]string{attribute: r.FormValue("key")} },
		}))
		http.Handle("/"+name, l.Handler(http.HandlerFunc(handle)))
	}
	http.HandleFunc("/ready", func(w http.ResponseWriter, _ *http.Request) {
		if n.Ready() != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	http.HandleFunc("/report", func(w http.ResponseWriter, _ *http.Request) {
		s := n.Stats()
		json.NewEncoder(w).Encode(report{s.Ownership, s.Capacity.ShortOfCPU, s.Guests})
	})
	http.HandleFunc("/create-keys", func(_ http.ResponseWriter, r *http.Request) {
		var keys []policy.APIKey
		for i := range apiKeys {
			keys = append(keys, policy.APIKey{Hash: policy.HashKey(fmt.Sprint(i)), User: fmt.Sprint(i)})
		}
		for _, result := range n.SetAPIKeys(r.Context(), keys) {
			must(result, result.Err)
		}
	})
}

// limitInRedis counts with one command, after another that reads the API key. It fails closed.
func limitInRedis() {
	redis := must(rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{redisAddr}}))
	admits := func(ctx context.Context, name, key string) bool {
		if name == "keyed" && redis.Do(ctx, redis.B().Get().Key("key:"+key).Build()).Error() != nil {
			return false
		}
		count, err := redis.Do(ctx, redis.B().Incr().Key(name+":"+key).Build()).AsInt64()
		return err == nil && count <= 5
	}
	for _, name := range routes {
		http.HandleFunc("/"+name, func(w http.ResponseWriter, r *http.Request) {
			if !admits(r.Context(), name, r.FormValue("key")) {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			handle(w, r)
		})
	}
	http.HandleFunc("/ready", handle)
	http.HandleFunc("/create-keys", func(_ http.ResponseWriter, r *http.Request) {
		for i := range apiKeys {
			must(redis.Do(r.Context(), redis.B().Set().Key(fmt.Sprint("key:", i)).Value("valid").Build()).ToString())
		}
	})
}
