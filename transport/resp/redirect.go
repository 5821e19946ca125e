package resp

import (
	"bytes"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// The cluster client of node-redis before version 6 reloads its slot map only after a MOVED reply.
// Without one it sends a share of its keys to a departed node for ever. So when the listeners have
// changed, each of its connections gets one MOVED.
//
// To a standalone client MOVED is an error, and both kinds greet alike. A connection counts as a
// cluster client's if all its keys lie in this listener's slots, and either they are too many for
// chance, or the connection has directly followed a CLUSTER SLOTS of node-redis from the same host.

const (
	// oddsOfMistake is one in how many standalone clients pass for cluster clients by their keys.
	oddsOfMistake = 10_000
	// followsWithin is how soon after CLUSTER SLOTS a cluster client connects.
	followsWithin = time.Second
	// maxDiscoveries bounds the CLUSTER SLOTS commands that are remembered.
	maxDiscoveries = 256
)

// slotTracker follows the keys of a connection that may be a cluster client's.
type slotTracker struct {
	doors      []string // the list from which the client's slot map is thought to be
	followed   bool     // the connection has followed a CLUSTER SLOTS
	seen       []int64  // distinct slots, until the client is known to be a cluster client
	isCluster  bool
	stopPolled func()
}

// noteLibrary records an attribute of CLIENT SETINFO. node-redis 5 sends the version first, and
// node-redis 4 the name.
func (s *session) noteLibrary(attribute string, value []byte) {
	switch attribute {
	case "LIB-NAME":
		s.isNodeRedis = bytes.HasPrefix(value, []byte("node-redis"))
	case "LIB-VER":
		s.isBefore6 = bytes.HasPrefix(value, []byte("4.")) || bytes.HasPrefix(value, []byte("5.")) ||
			bytes.HasPrefix(value, []byte("1.")) // node-redis 4 reports the version of @redis/client
	}
	if s.isNodeRedis && s.isBefore6 && s.tracker == nil && s.server.cfg.Doors != nil {
		followed := s.server.discoveries.take(s.host())
		s.tracker = &slotTracker{doors: s.server.currentDoors(), followed: followed, stopPolled: s.server.pollDoors()}
	}
}

func (s *session) stopTracking() {
	if s.tracker != nil {
		s.tracker.stopPolled()
		s.tracker = nil
	}
}

func (s *session) host() string {
	host, _, _ := net.SplitHostPort(s.caller.Address)
	return host
}

// redirect replies MOVED to a command if the client needs that to learn the new listeners, and
// reports whether it has. alone tells that the command is not part of a pipeline.
func (s *session) redirect(c command, words [][]byte, alone bool) bool {
	var key []byte
	switch {
	case c.kind >= oneKey:
		key = words[1]
	case c.kind == scriptKeys && len(words) > 3 && string(words[2]) != "0":
		key = words[3]
	default:
		return false
	}
	t, slot := s.tracker, slotOf(key)
	if !t.isCluster && !t.observe(slot, s.ownAddress(), s.server.doors.latest()) {
		s.stopTracking()
		return false
	}
	// node-redis follows no redirection in a transaction or an explicit pipeline. Libraries send
	// their scripts in neither.
	canFollow := s.queued == nil && (alone || c.kind == scriptKeys)
	settled := s.server.doors.settled()
	if !canFollow || !t.isCluster && !t.followed || len(settled) == 0 || slices.Equal(settled, t.doors) {
		return false
	}
	t.doors, t.isCluster = settled, true
	s.fail(coded(fmt.Sprintf("MOVED %d %s", slot, strings.NewReplacer("[", "", "]", "").Replace(doorOf(slot, settled)))))
	return true
}

// observe takes the slot of a key as evidence. It reports false if no cluster client would have
// sent it to the listener at own.
func (t *slotTracker) observe(slot int64, own string, latest []string) bool {
	if doorOf(slot, t.doors) != own {
		if doorOf(slot, latest) != own {
			return false
		}
		t.doors, t.seen, t.followed = latest, nil, false // it may have reloaded its map at another node
	}
	if len(t.doors) > 1 && !slices.Contains(t.seen, slot) {
		t.seen = append(t.seen, slot)
		t.isCluster = math.Pow(float64(len(t.doors)), float64(len(t.seen))) >= oddsOfMistake
	}
	return true
}

// doorOf returns the listener that shardsOf gives a slot to, or "" if there is none.
func doorOf(slot int64, doors []string) string {
	if len(doors) == 0 {
		return ""
	}
	return doors[((slot+1)*int64(len(doors))-1)/slots]
}

// slotOf returns the hash slot of a key: the CRC-16/XMODEM of its hash tag, or else of all of it.
func slotOf(key []byte) int64 {
	if _, rest, ok := bytes.Cut(key, []byte("{")); ok {
		if tag, _, ok := bytes.Cut(rest, []byte("}")); ok && len(tag) > 0 {
			key = tag
		}
	}
	var crc uint16
	for _, b := range key {
		crc ^= uint16(b) << 8
		for range 8 {
			crc = crc<<1 ^ (crc>>15)*0x1021
		}
	}
	return int64(crc % slots)
}

// discoveries are the recent CLUSTER SLOTS commands of node-redis. Each explains one connection.
type discoveries struct {
	mu  sync.Mutex
	all []discovery
}

type discovery struct {
	host string
	at   time.Time
}

func (d *discoveries) add(host string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(d.all[max(0, len(d.all)+1-maxDiscoveries):], discovery{host, time.Now()})
}

func (d *discoveries) take(host string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	i := slices.IndexFunc(d.all, func(e discovery) bool { return e.host == host && time.Since(e.at) <= followsWithin })
	if i >= 0 {
		d.all = slices.Delete(d.all, i, i+1)
	}
	return i >= 0
}
