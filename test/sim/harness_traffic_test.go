package sim

import (
	"context"
	"sync/atomic"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// The kinds of frames that are counted apart.
const (
	ownershipFrames = iota // heartbeats, acknowledgements and all else about ownership
	checkFrames            // checks, leases and their answers
	callFrames             // copies, comparisons and their replies
	frameKinds
)

// traffic counts the frames between all nodes. Each is counted once, by the node that has dialed.
type traffic struct {
	frames  [frameKinds]atomic.Int64
	bytes   atomic.Int64
	bundles atomic.Int64
}

// countOn has the frames of a node counted.
func (t *traffic) countOn(c *node.Config) {
	connect := c.Connect
	c.Connect = func(own protocol.Hello, secret []byte) (node.Network, node.Membership) {
		network, members := connect(own, secret)
		return countedNetwork{network, t}, members
	}
}

type countedNetwork struct {
	node.Network
	traffic *traffic
}

func (n countedNetwork) Dial(ctx context.Context, addr string) (protocol.Peer, error) {
	p, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return countedPeer{p, n.traffic}, nil
}

type countedPeer struct {
	protocol.Peer
	traffic *traffic
}

func (p countedPeer) Checks() protocol.Stream {
	return countedStream{p.Peer.Checks(), p.traffic, checkFrames}
}

func (p countedPeer) Bulk() protocol.Stream {
	return countedStream{p.Peer.Bulk(), p.traffic, callFrames}
}

type countedStream struct {
	protocol.Stream
	traffic *traffic
	kind    int
}

func (s countedStream) Send(frame []byte) error {
	s.count(frame)
	return s.Stream.Send(frame)
}

func (s countedStream) Recv() ([]byte, error) {
	frame, err := s.Stream.Recv()
	if err == nil {
		s.count(frame)
	}
	return frame, err
}

func (s countedStream) count(frame []byte) {
	kind := s.kind
	switch {
	case protocol.IsBundle(frame):
		s.traffic.bundles.Add(1)
		kind = ownershipFrames
	case protocol.IsOwnership(frame):
		kind = ownershipFrames
	case protocol.IsReply(frame):
		kind = callFrames
	}
	s.traffic.frames[kind].Add(1)
	s.traffic.bytes.Add(int64(len(frame)))
}
