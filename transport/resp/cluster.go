package resp

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// Cluster clients are told that the listeners of all members share the slots evenly. That spreads
// them, and lets them find another listener when one is gone. Each listener answers for every key,
// so MOVED serves only to make a client reload its map (redirect.go).

const slots = 16384

// shard is a door with its slots.
type shard struct {
	id, host          string
	port, first, last int64
	isSelf            bool
}

// ownAddress returns the address by which Config.Doors lists this listener.
func (s *session) ownAddress() string {
	if self := s.server.cfg.Self; self != nil && self() != "" {
		return self()
	}
	return s.conn.LocalAddr().String()
}

func shardsOf(addrs []string, own string) (all []shard) {
	if len(addrs) == 0 {
		addrs = []string{own}
	}
	for i, addr := range addrs {
		host, portText, _ := net.SplitHostPort(addr)
		port, _ := strconv.ParseInt(portText, 10, 64)
		all = append(all, shard{sha1Of([]byte(addr)), host, port, int64(i * slots / len(addrs)), int64((i+1)*slots/len(addrs) - 1), addr == own})
	}
	return all
}

var clusterReplies = map[string]func(*writer, []shard){"SLOTS": writeSlots, "SHARDS": writeShards, "NODES": writeNodes, "INFO": writeClusterInfo}

func (s *session) cluster(a *args) {
	word := a.word()
	write := clusterReplies[word]
	if write == nil {
		a.unknownWord(word, "SLOTS, SHARDS, NODES and INFO")
		return
	}
	if s.tracker != nil { // node-redis asks on a connection of its own, and then connects again
		s.stopTracking()
		s.server.discoveries.add(s.host())
	}
	s.say(func(w *writer) { write(w, shardsOf(s.server.currentDoors(), s.ownAddress())) })
	s.flush() // the reply of a large cluster is long
}

func writeSlots(w *writer, all []shard) {
	w.array(len(all))
	for _, s := range all {
		w.array(3).int(s.first).int(s.last).array(3).text(s.host).int(s.port).text(s.id)
	}
}

func writeShards(w *writer, all []shard) {
	w.array(len(all))
	for _, s := range all {
		w.pairs(2).text("slots").array(2).int(s.first).int(s.last).text("nodes").array(1)
		w.pairs(7).text("id").text(s.id).text("port").int(s.port).text("ip").text(s.host).text("endpoint").text(s.host)
		w.text("role").text("master").text("replication-offset").int(0).text("health").text("online")
	}
}

func writeNodes(w *writer, all []shard) {
	var text strings.Builder
	for i, s := range all {
		flags := "master"
		if s.isSelf {
			flags = "myself,master"
		}
		fmt.Fprintf(&text, "%s %s:%d@0 %s - 0 0 %d connected %d-%d\n", s.id, s.host, s.port, flags, i+1, s.first, s.last)
	}
	w.text(text.String())
}

func writeClusterInfo(w *writer, all []shard) {
	w.text(fmt.Sprintf("cluster_state:ok\r\ncluster_slots_assigned:%d\r\ncluster_slots_ok:%[1]d\r\ncluster_known_nodes:%d\r\ncluster_size:%[2]d\r\n", slots, len(all)))
}
