package gossip

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// pings is how many UDP pings, of 200 ms each, have to go unanswered before UDP counts as blocked.
const pings = 8

// visitor speaks gossip with one address without becoming a member. It is the transport and the delegate of a memberlist that accepts no node, not
// even itself. So it has an empty list to send, and gets the list of the other side in return.
type visitor struct {
	ctx     context.Context
	to      netip.AddrPort
	udp     *net.UDPConn
	packets chan *memberlist.Packet
	reading sync.WaitGroup

	connected bool
	nodes     []*memberlist.Node
}

// visit asks the node at an address for its members over TCP. With ping it also tries UDP.
func visit(ctx context.Context, cfg Config, to netip.AddrPort, ping bool) (Answer, []located) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a, v := Answer{Addr: to.String(), Outcome: Unreachable}, &visitor{ctx: ctx, to: to, packets: make(chan *memberlist.Packet, pings)}
	list, err := v.open(cfg)
	if err != nil {
		a.Detail = err.Error()
		return a, nil
	}
	defer list.Shutdown()
	if _, err := list.Join([]string{a.Addr}); err != nil {
		if a.Detail = joinFailure(to, err); v.connected && isHangup(a.Detail) {
			a.Outcome = Refused
		}
		return a, nil
	}
	known, other := v.members(cfg.Fingerprint)
	switch {
	case other != "":
		a.Outcome, a.Detail = OtherParameters, other
	case ping && v.losesPings(list):
		a.Outcome = NoUDP
	default:
		a.Outcome = Answered
	}
	return a, known
}

func (v *visitor) open(cfg Config) (*memberlist.Memberlist, error) {
	ip, err := sourceIP(v.ctx, v.to.String())
	if err != nil {
		return nil, err
	}
	own := netip.AddrPortFrom(ip, 0)
	conf := memberlistConfig(cfg, own, own)
	conf.Logger, conf.Transport, conf.Alive, conf.Merge = log.New(io.Discard, "", 0), v, v, v
	conf.GossipInterval, conf.PushPullInterval = 0, 0
	if conf.Keyring, err = newKeyring(cfg.keys()); err != nil {
		return nil, err
	}
	// The socket is not connected: a machine with several addresses may answer from another one.
	if v.udp, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(own)); err != nil {
		return nil, err
	}
	v.reading.Go(v.read)
	list, err := memberlist.Create(conf)
	if err != nil {
		v.Shutdown()
	}
	return list, err
}

// members returns the living nodes that the other side has named, or their fingerprint if it is not the given one.
func (v *visitor) members(fingerprint string) (known []located, other string) {
	for _, node := range v.nodes {
		m, err := decodeMeta(node.Meta)
		if err != nil || node.State != memberlist.StateAlive {
			continue
		}
		if m.fingerprint != fingerprint {
			return nil, m.fingerprint
		}
		known = append(known, located{ID: m.member.ID, Gossip: addressOf(node), Peer: m.member.Peer})
	}
	return known, ""
}

// losesPings is false if the time runs out before that is certain.
func (v *visitor) losesPings(list *memberlist.Memberlist) bool {
	for range pings {
		if _, err := list.Ping("", net.UDPAddrFromAddrPort(v.to)); err == nil || v.ctx.Err() != nil {
			return false
		}
	}
	return true
}

func (v *visitor) read() {
	for {
		packet := make([]byte, 1500) // memberlist sends 1400 bytes at most
		n, from, err := v.udp.ReadFrom(packet)
		if err != nil {
			return
		}
		if n == 0 {
			continue
		}
		select {
		case v.packets <- &memberlist.Packet{Buf: packet[:n], From: from}:
		default:
		}
	}
}

// NotifyAlive refuses every node.
func (v *visitor) NotifyAlive(*memberlist.Node) error { return errors.New("a visitor has no members") }

// NotifyMerge keeps the list of the other side. Join calls it.
func (v *visitor) NotifyMerge(nodes []*memberlist.Node) error {
	v.nodes = nodes
	return nil
}

// FinalAdvertiseAddr returns port 0, for which memberlist answers a ping to where it came from.
func (v *visitor) FinalAdvertiseAddr(ip string, _ int) (net.IP, int, error) {
	return net.ParseIP(ip), 0, nil
}

// WriteTo sends to the visited address, whatever a packet has asked for.
func (v *visitor) WriteTo(b []byte, _ string) (time.Time, error) {
	_, err := v.udp.WriteToUDPAddrPort(b, v.to)
	return time.Time{}, err
}

// DialTimeout connects to the visited address, until the visit ends.
func (v *visitor) DialTimeout(_ string, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(v.ctx, "tcp", v.to.String())
	if v.connected = err == nil; v.connected {
		context.AfterFunc(v.ctx, func() { conn.Close() })
	}
	return conn, err
}

// PacketCh implements memberlist.Transport.
func (v *visitor) PacketCh() <-chan *memberlist.Packet { return v.packets }

// StreamCh implements memberlist.Transport. Nobody connects to a visitor.
func (v *visitor) StreamCh() <-chan net.Conn { return nil }

// Shutdown implements memberlist.Transport.
func (v *visitor) Shutdown() error {
	defer v.reading.Wait()
	return v.udp.Close()
}
