package resp

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlotOf(t *testing.T) {
	for key, want := range map[string]int64{"123456789": 0x31c3, "foo": 12182, "a{foo}b{c}": 12182, "": 0} {
		if got := slotOf([]byte(key)); got != want {
			t.Errorf("%q: slot %d, want %d", key, got, want)
		}
	}
	if slotOf([]byte("{}foo")) == 0 {
		t.Error("an empty hash tag counts")
	}
}

func TestListenerOfAgreesWithShards(t *testing.T) {
	var doors []string
	for n := range 50 {
		doors = append(doors, fmt.Sprint("h:", n))
		for i, s := range shardsOf(doors, "") {
			if listenerOf(s.first, doors) != doors[i] || listenerOf(s.last, doors) != doors[i] {
				t.Fatalf("shard %d of %d has the slots %d to %d, which doorOf gives to another", i, n+1, s.first, s.last)
			}
		}
	}
}

// An old node-redis cluster client gets one MOVED after the listeners have changed. No other client does.
func TestRedirectAfterChange(t *testing.T) {
	const v5 = "CLIENT SETINFO LIB-VER 5.12.5; CLIENT SETINFO LIB-NAME node-redis"
	three, two := []string{"a:1", "b:1", "c:1"}, []string{"a:1", "b:1"}
	var own, mixed []string
	for i := 0; len(own) < 12; i++ {
		key := fmt.Sprint("k", i)
		if mixed = append(mixed, key); listenerOf(slotOf([]byte(key)), three) == "a:1" {
			own = append(own, key)
		}
	}
	for _, tt := range []struct {
		name, greeting string
		before, after  []string
		discovers      bool
		keys           []string
		lasts          time.Duration // of the change
		moved          int
	}{
		{"a node leaves", v5, three, two, false, own, time.Minute, 1},
		{"version 4", "CLIENT SETINFO LIB-NAME node-redis(app); CLIENT SETINFO LIB-VER 1.6.1", three, two, false, own, time.Minute, 1},
		{"one key, after CLUSTER SLOTS", v5, three, two, true, own[:1], time.Minute, 1},
		{"the only node is joined", v5, three[:1], two, true, own[:1], time.Minute, 1},
		{"nothing changes", v5, three, three, true, own, time.Minute, 0},
		{"a member is slow once", v5, three, two, true, own, listenersTTL, 0},
		{"standalone", v5, three, two, true, mixed, time.Minute, 0},
		{"standalone with one key", v5, three, two, false, own[:1], time.Minute, 0},
		{"version 6", strings.Replace(v5, "5.12", "6.4", 1), three, two, true, own, time.Minute, 0},
		{"another library", strings.Replace(v5, "node-redis", "ioredis", 1), three, two, true, own, time.Minute, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var doors atomic.Value
				doors.Store(tt.before)
				first := connect(t, Config{
					Cells: cluster(t, 1, noPolicies)[0],
					Doors: func(context.Context) []string { return doors.Load().([]string) },
					Self:  func() string { return "a:1" },
				})
				if tt.discovers {
					first.do(tt.greeting + "; CLUSTER SLOTS")
				}
				ours, theirs := net.Pipe()
				first.server.startConn(theirs)
				c := &client{t, first.server, ours, bufio.NewReader(ours)}
				c.do(tt.greeting)
				moved := 0
				round := func() {
					for _, key := range tt.keys {
						c.want("MULTI; INCR "+key+"; EXEC", ok+` {"status":"QUEUED"} [*]`)
						c.want("GET "+key+"; TTL "+key, `"*" -1`)
						if reply := c.do("EVALSHA 895b 1 " + key + "x{" + key + "} 1000"); strings.Contains(reply, "error") {
							slot := slotOf([]byte(key))
							if moved++; reply != fmt.Sprintf(`{"error":"MOVED %d %s"}`, slot, listenerOf(slot, tt.after)) {
								t.Errorf("got %s", reply)
							}
						}
					}
				}
				round()
				doors.Store(tt.after)
				defer time.AfterFunc(tt.lasts, func() { doors.Store(tt.before) }).Stop()
				for range 6 {
					time.Sleep(listenersTTL + time.Millisecond)
					round()
				}
				if moved != tt.moved {
					t.Errorf("%d redirections, want %d", moved, tt.moved)
				}
			})
		})
	}
}
