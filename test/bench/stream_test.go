package bench

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"
)

const (
	leanLine      = "+%d\t" + `{"policy":"bench"}` + "\tk%s\n"
	leanAdmission = "\tbench\t"
)

// askStream has each caller send depth lines in one write, on a stream of its own. format has the ID and the key of a
// line, and admission is a part of its answer.
func askStream(b *testing.B, c *cluster, depth int, format, admission string) contender {
	pipelines := make(map[string][]byte)
	for keys := range slices.Chunk(makeKeys(0, awayKeys), depth) {
		var lines []byte
		for i := range depth {
			lines = fmt.Appendf(lines, format, i+1, keys[i%len(keys)])
		}
		for _, key := range keys {
			pipelines[key] = lines
		}
	}
	free := make(chan *bufio.ReadWriter, clients)
	for i := range clients {
		conn, err := net.Dial("tcp", c.http[i%len(c.http)])
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, "GET /v1/stream HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: drossel-checks\r\n\r\n")
		stream := bufio.NewReadWriter(bufio.NewReaderSize(conn, 64<<10), bufio.NewWriterSize(conn, 64<<10))
		if res, err := http.ReadResponse(stream.Reader, nil); err != nil || res.StatusCode != http.StatusSwitchingProtocols {
			b.Fatalf("the upgrade: %v, %v", res, err)
		}
		free <- stream
	}
	want := []byte(admission)
	return contender{name: c.name, cpu: c.cpu, check: func(key string) error {
		stream := <-free
		defer func() { free <- stream }()
		stream.Write(pipelines[key])
		if err := stream.Flush(); err != nil {
			return err
		}
		for range depth {
			if line, err := stream.ReadSlice('\n'); !bytes.Contains(line, want) {
				return fmt.Errorf("%q, %v: want an admission", line, err)
			}
		}
		return nil
	}}
}

// BenchmarkStream compares the CPU time of one daemon for a line of a stream with that of redis-server for a pipelined
// call of a script. One operation is a round.
func BenchmarkStream(b *testing.B) {
	for _, c := range []struct{ name, work, format, admission string }{
		{"lean", "a lean line", leanLine, leanAdmission},
		{"middleware", "a middleware's lean line, with five headers", "+%d\tPrefer: reservation, slot\t" +
			`{"policy":"bench","attributes":{},"max_wait":"600000ms","http":{}}` +
			"\tk%s\taroute_pattern\t/items/{id}\ti192.0.2.1\tmGET\tha.example\tp/items/7\n", leanAdmission},
		{"json", "a JSON line", "%d\t" + `{"policy":"bench","key":"%s"}` + "\n", `"allowed":true`},
	} {
		b.Run(c.name, func(b *testing.B) {
			daemon := startBuild(b, build(b, "../..", "./cmd/drossel"), 1, 1, drosselPolicies)
			systems := []contender{askStream(b, daemon, pipeline, c.format, c.admission), askRedisServer(b, pipeline)}
			keys := makeKeys(0, awayKeys)
			for _, s := range systems {
				s.serve(b, clients, keys, time.Second)
			}
			var micros [2][]float64
			for b.Loop() {
				for i, s := range systems {
					round := s.serve(b, clients, keys, time.Second)
					micros[i] = append(micros[i], round.cpuMicros()/pipeline)
				}
			}
			b.ReportMetric(0, "ns/op") // the length of a round is fixed
			b.ReportMetric(median(micros[0]), "drossel-cpu-µs/check")
			b.ReportMetric(median(micros[1]), "redis-cpu-µs/check")
			work := "one daemon's CPU for " + c.work + ", in pipelines of 32"
			b.ReportMetric(record(b, work, "redis-server", " µs", micros[0], micros[1]), "drossel/redis")
		})
	}
}
