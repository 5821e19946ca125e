package resp

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// Redis Cluster clients are told that the listeners of all members share the hash slots evenly.
// That spreads the load, and lets a client fail over to another listener. Every listener serves
// every key, so MOVED is used only to make a client reload its slot map (see redirect.go).

const numSlots = 16384

// A shard is a listener and its range of slots.
type shard struct {
	id, host          string
	port, first, last int64
	isSelf            bool
}

// ownAddress returns this listener's address as it appears in Config.Doors.
func (s *session) ownAddress() string {
	if self := s.server.cfg.Self; self != nil && self() != "" {
		return self()
	}
	return s.conn.LocalAddr().String()
}

func shardsOf(addrs []string, own string) (shards []shard) {
	if len(addrs) == 0 {
		addrs = []string{own}
	}
	for i, addr := range addrs {
		host, portText, _ := net.SplitHostPort(addr)
		port, _ := strconv.ParseInt(portText, 10, 64)
		shards = append(shards, shard{
			id: sha1Of([]byte(addr)), host: host, port: port,
			first: int64(i * numSlots / len(addrs)), last: int64((i+1)*numSlots/len(addrs) - 1),
			isSelf: addr == own,
		})
	}
	return shards
}

var clusterReplies = map[string]func(*writer, []shard){
	"SLOTS": writeSlots, "SHARDS": writeShards, "NODES": writeNodes, "INFO": writeClusterInfo,
}

func (s *session) cluster(a *args) {
	word := a.keyword()
	write := clusterReplies[word]
	if write == nil {
		a.unknownKeyword(word, "SLOTS, SHARDS, NODES and INFO")
		return
	}
	if s.tracker != nil { // node-redis uses a separate connection for discovery, and then reconnects
		s.stopTracking()
		s.server.discoveries.add(s.host())
	}
	s.queueReply(func(w *writer) { write(w, shardsOf(s.server.currentListeners(), s.ownAddress())) })
	s.flush() // the reply is large in a large cluster
}

func writeSlots(w *writer, shards []shard) {
	w.array(len(shards))
	for _, s := range shards {
		w.array(3).int(s.first).int(s.last).array(3).text(s.host).int(s.port).text(s.id)
	}
}

func writeShards(w *writer, shards []shard) {
	w.array(len(shards))
	for _, s := range shards {
		w.pairs(2).text("slots").array(2).int(s.first).int(s.last).text("nodes").array(1)
		w.pairs(7).text("id").text(s.id).text("port").int(s.port).text("ip").text(s.host).text("endpoint").text(s.host)
		w.text("role").text("master").text("replication-offset").int(0).text("health").text("online")
	}
}

func writeNodes(w *writer, shards []shard) {
	var text strings.Builder
	for i, s := range shards {
		flags := "master"
		if s.isSelf {
			flags = "myself,master"
		}
		fmt.Fprintf(&text, "%s %s:%d@0 %s - 0 0 %d connected %d-%d\n", s.id, s.host, s.port, flags, i+1, s.first, s.last)
	}
	w.text(text.String())
}

func writeClusterInfo(w *writer, shards []shard) {
	w.text(fmt.Sprintf("cluster_state:ok\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%[1]d\r\n"+
		"cluster_known_nodes:%d\r\ncluster_size:%[2]d\r\n", numSlots, len(shards)))
}
