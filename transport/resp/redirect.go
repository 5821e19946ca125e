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

// Before version 6, the cluster client of node-redis reloads its slot map only after a MOVED reply.
// Without one, it would send a share of its keys to a departed node forever. So whenever the set of
// listeners changes, each of its connections gets one MOVED.
//
// To a standalone client MOVED is an error, and both kinds of client send the same handshake. A
// connection is therefore treated as a cluster client's only if all its keys fall into this
// listener's slots, and either there are too many of them for a coincidence, or the connection
// directly followed a CLUSTER SLOTS by node-redis from the same host.

const (
	// falsePositiveOdds sets the error rate: one in this many standalone clients is mistaken for a
	// cluster client because of its keys.
	falsePositiveOdds = 10_000
	// discoveryWindow is how soon after CLUSTER SLOTS a cluster client connects.
	discoveryWindow = time.Second
	// maxDiscoveries is the number of CLUSTER SLOTS commands that are remembered.
	maxDiscoveries = 256
)

// A slotTracker watches the keys of a connection that may belong to a cluster client.
type slotTracker struct {
	listeners   []string // the list that the client's slot map is assumed to reflect
	followed    bool     // the connection directly followed a CLUSTER SLOTS
	seen        []int64  // distinct slots seen, until isCluster is set
	isCluster   bool
	stopPolling func()
}

// recordClientInfo records an attribute of CLIENT SETINFO, and starts tracking an affected
// node-redis client. node-redis 5 sends the version first, and node-redis 4 the name.
func (s *session) recordClientInfo(attribute string, value []byte) {
	switch attribute {
	case "LIB-NAME":
		s.isNodeRedis = bytes.HasPrefix(value, []byte("node-redis"))
	case "LIB-VER":
		s.isBefore6 = bytes.HasPrefix(value, []byte("4.")) || bytes.HasPrefix(value, []byte("5.")) ||
			bytes.HasPrefix(value, []byte("1.")) // node-redis 4 reports the version of @redis/client
	}
	if s.isNodeRedis && s.isBefore6 && s.tracker == nil && s.server.cfg.Doors != nil {
		followed := s.server.discoveries.take(s.host())
		s.tracker = &slotTracker{
			listeners: s.server.currentListeners(), followed: followed, stopPolling: s.server.pollListeners(),
		}
	}
}

func (s *session) stopTracking() {
	if s.tracker != nil {
		s.tracker.stopPolling()
		s.tracker = nil
	}
}

func (s *session) host() string {
	host, _, _ := net.SplitHostPort(s.caller.Address)
	return host
}

// redirect replies MOVED if the client needs that to learn about changed listeners, and reports
// whether it did. alone reports that the command is not part of a pipeline.
func (s *session) redirect(c command, argv [][]byte, alone bool) bool {
	var key []byte
	switch {
	case c.kind >= oneKey:
		key = argv[1]
	case c.kind == scriptKeys && len(argv) > 3 && string(argv[2]) != "0":
		key = argv[3]
	default:
		return false
	}
	t, slot := s.tracker, slotOf(key)
	if !t.isCluster && !t.observe(slot, s.ownAddress(), s.server.listeners.latest()) {
		s.stopTracking()
		return false
	}
	// node-redis does not follow redirections in a transaction or an explicit pipeline. Libraries
	// send their scripts in neither.
	canFollow := s.tx == nil && (alone || c.kind == scriptKeys)
	stable := s.server.listeners.stable()
	if !canFollow || !t.isCluster && !t.followed || len(stable) == 0 || slices.Equal(stable, t.listeners) {
		return false
	}
	t.listeners, t.isCluster = stable, true
	addr := strings.NewReplacer("[", "", "]", "").Replace(listenerOf(slot, stable))
	s.fail(codedError(fmt.Sprintf("MOVED %d %s", slot, addr)))
	return true
}

// observe records a key's slot as evidence. It returns false if a cluster client would not have
// sent the key to the listener at own.
func (t *slotTracker) observe(slot int64, own string, latest []string) bool {
	if listenerOf(slot, t.listeners) != own {
		if listenerOf(slot, latest) != own {
			return false
		}
		// it may have reloaded its map from another node
		t.listeners = latest
		t.seen = nil
		t.followed = false
	}
	if len(t.listeners) > 1 && !slices.Contains(t.seen, slot) {
		t.seen = append(t.seen, slot)
		t.isCluster = math.Pow(float64(len(t.listeners)), float64(len(t.seen))) >= falsePositiveOdds
	}
	return true
}

// listenerOf returns the listener to which shardsOf assigns slot, or "" if there are no listeners.
func listenerOf(slot int64, listeners []string) string {
	if len(listeners) == 0 {
		return ""
	}
	return listeners[((slot+1)*int64(len(listeners))-1)/numSlots]
}

// slotOf returns the hash slot of a key, from the CRC-16/XMODEM of its hash tag or else of the
// whole key.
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
	return int64(crc % numSlots)
}

// discoveries holds the recent CLUSTER SLOTS commands of node-redis. Each accounts for one later
// connection.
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
	i := slices.IndexFunc(d.all, func(e discovery) bool { return e.host == host && time.Since(e.at) <= discoveryWindow })
	if i >= 0 {
		d.all = slices.Delete(d.all, i, i+1)
	}
	return i >= 0
}
