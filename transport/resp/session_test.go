package resp

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/transport/door"
)

const queued = `{"status":"QUEUED"}`

var conversations = [][2]string{
	{"ping; PING x; ECHO y", `{"status":"PONG"} "x" "y"`},
	{"SET a 5 EX 9 NX; SET a 6 NX; INCRBY a 2; DECRBY a 10; TTL a", ok + " null 7 -3 9"},
	{"SETEX a 2 1; PSETEX b 5 1; EXPIRE a 9 NX; PTTL a; EXISTS a b c a; UNLINK a b c a", ok + " " + ok + " 0 2000 3 2"},
	{"INCR a; TTL a; EXPIRE a 86400 NX; TTL a; PEXPIRE a -1; GET a; EXPIRE a 1", "1 -1 1 86400 1 null 0"},
	{"INCR a; SELECT 1; GET a; SELECT 0; GET a; SELECT 256", `1 * null * "1" *from 0 to 255"}`},
	{"SET a 1000000000000000; INCR a; GET a", `*beyond 10^15"} "1000000000000000"`},
	{"SET session secret", `{"error":"ERR SET: this is Drossel, which stores only integers up to 1000000000000000: keep other data in Redis"}`},
	{"HSET a b c", `{"error":"ERR unknown command 'HSET': this is Drossel*CL.THROTTLE*EVALSHA*`},
	{"GET; INCR a 1", `*GET: wrong number of arguments"} *INCR: wrong number of arguments"}`},
	{"EVAL return 0", `{"error":"ERR unknown script 63143b6f8007b98c53ca2149822777b3566f9241*rate-limit-redis*Kong*`},
	{"EVALSHA 12345 0; SCRIPT LOAD return", `{"error":"NOSCRIPT unknown script 12345* {"error":"ERR unknown script*`},
	{"EVALSHA c056 1 a", `*to bucket4j 8.11.0 to 8.19.0, which Drossel does not serve*`},
	{"SCRIPT EXISTS 895B92E1712734E1B464999BE23953485475357B c0569386b0382069581dfaa1a8d241140bc0eeb4 x", "[1,0,0]"},
	{"EVALSHA 895b 1 a; EVALSHA 895b 0; EVALSHA 895b 9 a; EVALSHA 895b 1 a NaN; GET a", `*too few arguments*0 keys, want 1*from 0 to 1*not a number"} null`},
	{"EVALSHA b8a1 1 a 1000 Infinity false false; EVALSHA a1de 1 b 1 1; EVALSHA a1de 1 c 1 1 undefined 1", "[1,1000] [1,1000] [1,1000]"},
	{"EVALSHA 58b7 1 a 100 1 10 1; EVALSHA 58b7 1 a 100 1 10 0; EVALSHA 58b7 1 a 100 1 10 1; EVALSHA 3136 1 a 90.5 1; EVALSHA bf95 1 b 90 1", "1 1 null [100,1] []"},
	{"EVALSHA bb04 1 a 3 10; EVALSHA 7d33 1 a 3 10; EVALSHA ab9a 1 b 10", "2 [1,10] 1"},
	{"EVALSHA 741e 1 a 0 3 10 1; INCR a; DEL a; INCR a; EVALSHA 741e 1 a 0 3 10 1", `1 {"error":"WRONGTYPE*} 1 1 {"error":"WRONGTYPE*`},
	{"INCR LIMITER/a; INCR LIMITERS/a; EVALSHA 741e 1 LIMITER/b 0 3 10 1; EVALSHA f299 1 LIMITER*; EXISTS LIMITER/a LIMITER/b; GET LIMITERS/a", `1 1 1 2 0 "1"`},
	{"INCR a:b:c; EVALSHA f299 1 a:b:*; EVALSHA f299 1 *; SELECT 1; EVALSHA f299 1 a:*; SELECT 0; GET a:b:c", `1 *use a prefix without these*want PREFIX* 0 * "1"`},
	{"MULTI; INCR a; INCR b; INCR a; EXEC", strings.Join([]string{ok, queued, queued, queued, "[1,1,2]"}, " ")},
	{"MULTI; INCR a; DISCARD; GET a; EXEC", `* null *there was no MULTI"}`},
	{"MULTI; INCR a; HSET a b c; EXEC; GET a", `*EXECABORT*} null`},
	{"MULTI;" + strings.Repeat("INCR a;", maxPending+1) + "EXEC; GET a", `*may have at most 128 keys*EXECABORT*} null`},
	{"DEL" + strings.Repeat(" a", maxPending+1), `*may have at most 128 keys"}`},
	{"INCR " + strings.Repeat("k", 4096) + "; INCR " + strings.Repeat("k", 4097), `1 *want at most 4096*`},
	{"HELLO 3 SETNAME x; HELLO; HELLO 2; HELLO 4", `*"proto",3*"proto",3*"proto",2*NOPROTO*`},
	{"CLIENT SETINFO lib-name x; CLIENT KILL x; INFO; COMMAND", ok + ` *unknown subcommand*loading:0*["get",2,*`},
}

func TestConversations(t *testing.T) {
	for _, c := range conversations {
		synctest.Test(t, func(t *testing.T) { alone(t).want(c[0], c[1]) })
	}
}

// recorded is a connection that keeps what is written.
type recorded struct {
	net.Conn
	written bytes.Buffer
}

func (r *recorded) Write(b []byte) (int, error)    { return r.written.Write(b) }
func (*recorded) SetWriteDeadline(time.Time) error { return nil }
func (*recorded) LocalAddr() net.Addr              { return &net.TCPAddr{IP: net.IPv6loopback, Port: 6380} }
func (r *recorded) RemoteAddr() net.Addr           { return r.LocalAddr() }

// answers returns the bytes that a new session replies to the pieces of a stream.
func answers(cells door.Cells, pieces ...string) string {
	var c recorded
	var rest []byte
	s := newSession(NewServer(Config{Cells: cells}), &c)
	for _, piece := range pieces {
		rest = s.feed(append(rest, piece...))
	}
	return c.written.String()
}

func streamOf(commands string) (stream string) {
	for command := range strings.SplitSeq(commands, ";") {
		stream += encode(strings.Fields(command)...)
	}
	return stream
}

func TestProtocolVersions(t *testing.T) {
	got := answers(cluster(t, 1, noPolicies)[0], "GET a\r\nHELLO 3\nGET a\r\n")
	if !strings.HasPrefix(got, "$-1\r\n%7\r\n") || !strings.HasSuffix(got, "\r\n_\r\n") {
		t.Errorf("%q", got)
	}
}

// TestCommandsSplitAnywhere: the replies do not depend on where the stream is cut.
func TestCommandsSplitAnywhere(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range conversations {
		synctest.Test(t, func(t *testing.T) {
			var pieces []string
			for rest := streamOf(c[0]); rest != ""; {
				n := 1 + random.IntN(min(len(rest), 30))
				pieces, rest = append(pieces, rest[:n]), rest[n:]
			}
			if whole, cut := answers(cluster(t, 1, noPolicies)[0], streamOf(c[0])), answers(cluster(t, 1, noPolicies)[0], pieces...); whole != cut {
				t.Errorf("%q: %q, and at once %q", pieces, cut, whole)
			}
		})
	}
}

func TestLongPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, rounds = 7, 1000
		c := connect(t, Config{Cells: cluster(t, 3, noPolicies)[0]})
		var stream strings.Builder
		for i := range keys * rounds {
			stream.WriteString(encode("INCR", fmt.Sprint(i%keys)))
		}
		c.write(stream.String())
		for i := range keys * rounds {
			if got := c.read(); got != float64(i/keys+1) {
				t.Fatalf("reply %d is %v", i, got)
			}
		}
	})
}

func TestConnectionEnds(t *testing.T) {
	for sent, says := range map[string]string{
		"*1\r\n$-2\r\n\r\n":              "a length is out of range",
		"*1\r\n$9223372036854775807\r\n": "a length is out of range",
		"*x\r\n":                         "invalid multibulk length",
		"*1\r\n$999999999\r\n" + strings.Repeat("x", maxCommandBytes): "a command may have",
		strings.Repeat("a ", maxInlineBytes):                          "a command may have",
		"\x16\x03\x01":                                                "does not use TLS",
		"POST / HTTP/1.1\r\nHost: x\r\n\r\nINCR a\r\n":                "not HTTP",
		"QUIT\r\nINCR a\r\n":                                          "OK",
	} {
		synctest.Test(t, func(t *testing.T) {
			c, begun := alone(t), time.Now()
			c.write(sent)
			if got := asJSON(c.read()); !strings.Contains(got, says) {
				t.Errorf("%.40q: %s, want %q", sent, got, says)
			}
			if c.wantEnd(); time.Since(begun) > 0 {
				t.Errorf("%.40q: ended after %v", sent, time.Since(begun))
			}
		})
	}
}

// TestSlowClients: to send more of a command, or of a transaction, gains no time. A client that is idle stays.
func TestSlowClients(t *testing.T) {
	for first, then := range map[string]string{"*1\r\n$1000\r\n": "x", "MULTI\r\n": "INCR a\r\n"} {
		synctest.Test(t, func(t *testing.T) {
			c := alone(t)
			io.WriteString(c.conn, "PI")
			c.write("NG\r\n")
			c.read()
			time.Sleep(3 * ioTimeout)
			begun := time.Now()
			go io.Copy(io.Discard, c.conn)
			for _, err := io.WriteString(c.conn, first); err == nil; _, err = io.WriteString(c.conn, then) {
				time.Sleep(700 * time.Millisecond)
			}
			if took := time.Since(begun); took < ioTimeout || took > ioTimeout+time.Second {
				t.Errorf("%q: closed after %v", first, took)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		c := alone(t)
		c.write("PING\r\n")
		time.Sleep(2 * ioTimeout) // and does not read
		c.wantEnd()
	})
}

// TestPartialCommandsHoldNoMemory: a connection takes memory for what has arrived, and not for what is announced.
func TestPartialCommandsHoldNoMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 500
		heap := func() int64 {
			synctest.Wait()
			runtime.GC()
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc)
		}
		s, before := NewServer(Config{}), heap()
		for range clients {
			ours, theirs := net.Pipe()
			s.startConn(theirs)
			io.WriteString(ours, "*1000000\r\n$500000000\r\nhalf")
		}
		if each := (heap() - before) / clients; each > 8<<10 {
			t.Errorf("%d bytes for each connection", each)
		}
		s.serving.Wait() // they all end by themselves
	})
}

func TestAuth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var revoked atomic.Bool
		c := connect(t, Config{Cells: cluster(t, 1, noPolicies)[0], Authenticate: func(ctx context.Context, c *door.Caller) (context.Context, error) {
			if fmt.Sprint(c.Header("x-drossel-token")) != "[right]" || revoked.Load() {
				return nil, door.ErrUnauthenticated
			}
			return ctx, nil
		}})
		c.want("INCR a; HELLO 3; CLUSTER SLOTS; AUTH wrong; INCR a", "*NOAUTH*NOAUTH*NOAUTH*WRONGPASS*WRONGPASS*")
		c.want("AUTH right; INCR a; AUTH wrong; INCR a; AUTH default right; INCR a", ok+" 1 *WRONGPASS*WRONGPASS* "+ok+" 2")
		c.want("HELLO 3 AUTH default wrong; HELLO 3 AUTH default right; MULTI; INCR a", `*WRONGPASS*"proto",3*`+queued)
		revoked.Store(true)
		c.want("EXEC", "*WRONGPASS*")
	})
}

func TestClusterReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3, noPolicies)
		if got := answers(nodes[0], "CLUSTER SLOTS\n"); !strings.Contains(got, ":0\r\n:16383\r\n*3\r\n$3\r\n::1\r\n:6380\r\n") {
			t.Errorf("alone: %q", got)
		}
		nodes[0].AnnounceRedisDoor("a.example:1")
		nodes[2].AnnounceRedisDoor("c.example:3")
		c := connect(t, Config{Cells: nodes[0], Doors: nodes[0].RedisDoors, Self: func() string { return "a.example:1" }})
		c.want("CLUSTER NODES", `* a.example:1@0 myself,master*`)
		c.want("CLUSTER SLOTS", `[[0,8191,["a.example",1,"*"]],[8192,16383,["c.example",3,"*"]]]`)
		c.want("CLUSTER SHARDS; CLUSTER NODES; CLUSTER INFO", `*"endpoint","c.example"* c.example:3@0 master*8192-16383*cluster_state:ok*`)
		nodes[2].Close()
		time.Sleep(time.Second)
		c.want("CLUSTER SLOTS", `[[0,16383,["a.example",1,"*"]]]`)
	})
}

func TestShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := alone(t)
		c.write("INCR a\r\n")
		synctest.Wait()
		go c.server.Shutdown(t.Context())
		synctest.Wait()
		if got := c.read(); got != 1.0 {
			t.Errorf("a command under way is answered %v", got)
		}
		c.wantEnd()
	})
}

// replies returns how many there are in a stream, which has nothing else.
func replies(t *testing.T, stream string) (n int) {
	for in := bufio.NewReader(strings.NewReader(stream)); ; n++ {
		if _, err := in.Peek(1); err != nil {
			return n
		}
		if _, err := readReply(in); err != nil {
			t.Fatalf("%q: %v", stream, err)
		}
	}
}

func FuzzStream(f *testing.F) {
	for _, c := range conversations {
		f.Add(streamOf(c[0]))
	}
	f.Add("get \"a\\n\" 'b'\n$5 get a\r\n")
	n := cluster(f, 1, noPolicies)[0]
	f.Fuzz(func(t *testing.T, stream string) { replies(t, answers(n, stream)) })
}

// FuzzScripts: whatever its arguments, and whatever the key has, a script has one reply.
func FuzzScripts(f *testing.F) {
	all := Scripts()
	for i, s := range all {
		if s.Refused == "" {
			f.Add(uint8(i), "1e15 1 1e-9 -1 3 9")
			f.Add(uint8(i), "3 3 10 1 2 1")
		}
	}
	n := cluster(f, 1, `policies: {p: {key: [], redis_keys: "named", limits: [{rate: 100/s}]}}`)[0]
	f.Fuzz(func(t *testing.T, which uint8, args string) {
		var stream string
		for _, keys := range []string{"1 a", "1 named", "2 a named"} {
			stream += encode(strings.Fields(fmt.Sprintf("EVALSHA %s %s %.1000s", all[int(which)%len(all)].SHA1, keys, args))...)
		}
		if got := answers(n, stream); replies(t, got) != 3 {
			t.Fatalf("%q, want three replies", got)
		}
	})
}

func TestMGETAndScriptsWithoutReplays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := alone(t)
		c.want("INCRBY a 2; MGET a none a", `2 ["2",null,"2"]`)
		c.want("EVALSHA 0aa9 1 v 2 60 5 60; EVALSHA 0aa9 1 v 1 60 5 60", "[2,60000] [3,60000]")
		const refund = "EVALSHA 77bd 1 h; "
		c.want(refund+"EXISTS h", "null 0")
		c.want("INCR h; PEXPIRE h 900; "+refund+refund+"GET h; PTTL h", `1 1 null null "0" 900`)
	})
}
