package bench

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"testing"
)

// springScript is the hash of Spring Cloud Gateway's token bucket, which replies as testdata/token_bucket.lua does.
const springScript = "0ad5736ed1c04aae6ec194376c784b89b8c08a7a"

// askScript has each caller send so many calls of a script in one write, on a connection of its own. They are encoded beforehand.
func askScript(tb testing.TB, c *cluster, depth int, words func(key string) []string) contender {
	pipelines := make(map[string][]byte)
	for keys := range slices.Chunk(makeKeys(0, awayKeys), depth) {
		var b []byte
		for i := range depth {
			command := words(keys[i%len(keys)])
			b = fmt.Appendf(b, "*%d\r\n", len(command))
			for _, word := range command {
				b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(word), word)
			}
		}
		for _, key := range keys {
			pipelines[key] = b
		}
	}
	type connection struct {
		net.Conn
		in *bufio.Reader
	}
	free := make(chan connection, clients)
	for i := range clients {
		conn, err := net.Dial("tcp", c.redis[i%len(c.redis)])
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { conn.Close() })
		free <- connection{conn, bufio.NewReader(conn)}
	}
	return contender{name: c.name, cpu: c.cpu, check: func(key string) error {
		conn := <-free
		defer func() { free <- conn }()
		if _, err := conn.Write(pipelines[key]); err != nil {
			return err
		}
		for i := range 3 * depth {
			if line, err := conn.in.ReadSlice('\n'); err != nil || line[0] == '-' || i%3 == 1 && string(line) != ":1\r\n" {
				return fmt.Errorf("%q, %v: want an admission", line, err)
			}
		}
		return nil
	}}
}

// askRedisServer starts redis-server, and is askScript with testdata/token_bucket.lua.
func askRedisServer(b *testing.B, depth int) contender {
	client, server, addr := redisServer(b)
	sha, err := client.Do(b.Context(), client.B().ScriptLoad().Script(tokenBucket).Build()).ToString()
	if err != nil {
		b.Fatal(err)
	}
	rate, burst := fmt.Sprint(ample.Count), fmt.Sprint(ample.Burst)
	redis := &cluster{name: "redis-server", redis: []string{addr}, daemons: []daemon{server}}
	return askScript(b, redis, depth, func(key string) []string { return []string{"EVALSHA", sha, "1", key, rate, burst, "1"} })
}

// askRedisListener starts daemons with Redis listeners, and is askScript with Spring's token bucket.
func askRedisListener(b *testing.B, program string, size, depth int) contender {
	var listeners []string
	c := startWithFlags(b, program, size, drosselPolicies, func(spare string) []string {
		listeners = append(listeners, spare)
		return []string{"--deadline", "1s", "--redis-listen", spare}
	})
	c.redis = listeners
	rate, burst := fmt.Sprint(ample.Count), fmt.Sprint(ample.Burst)
	return askScript(b, c, depth, func(key string) []string {
		return []string{"EVALSHA", springScript, "2", key, key, rate, burst, "", "1"}
	})
}

// BenchmarkRedisListener runs a token bucket with EVALSHA against the Redis listener and redis-server.
func BenchmarkRedisListener(b *testing.B) {
	for _, size := range []int{1, nodes} {
		for _, depth := range []int{1, 32} {
			b.Run(fmt.Sprintf("nodes=%d/pipeline=%d", size, depth), func(b *testing.B) {
				var all []contender
				for _, program := range allBuilds(b) {
					all = append(all, askRedisListener(b, program, size, depth))
				}
				all = append(all, askRedisServer(b, depth))
				work := "Redis listener, " + sizeName(size) + ", " + map[int]string{1: "one by one", 32: "pipelines of 32"}[depth]
				contest{work, awayKeys, depth}.run(b, all)
			})
		}
	}
}
