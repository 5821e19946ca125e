package upgrade

import (
	"fmt"

	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

// MinFrames returns the frame version that peers must speak. A network that enforces it in the handshake
// makes older nodes log the refusal, and retry less often.
func (m *Manager) MinFrames() uint8 { return m.cl.Version().Frames() }

// Dialed admits a connection that this node has opened, or closes it and returns an error that wraps
// transport.ErrRefused. It is closed later if the cluster version rises above what the peer supports.
func (m *Manager) Dialed(conn transport.Peer) error {
	peer := conn.Hello()
	if !m.isOlder(peer) {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.admit(peer); err != nil {
		conn.Close()
		return err
	}
	m.older[peer.ID] = conn
	return nil
}

// Accepted admits a stream that a peer has opened, or returns an error that wraps transport.ErrRefused.
// The returned stream fails once the cluster version rises above what the peer supports.
func (m *Manager) Accepted(peer transport.Hello, s transport.Stream) (transport.Stream, error) {
	if !m.isOlder(peer) {
		return s, nil
	}
	return olderStream{s, m, peer}, m.admit(peer)
}

// isOlder reports whether a peer does not support cluster.Latest. Meeting one decides the version.
func (m *Manager) isOlder(peer transport.Hello) bool {
	if peer.WithVersions().MaxVersion >= cluster.Latest.Frames() {
		return false
	}
	m.learn(peer.ID, state{Decided: true, Version: cluster.Base, Boot: peer.Boot})
	return true
}

func (m *Manager) admit(peer transport.Hello) error {
	version := m.cl.Version()
	if peer.MaxVersion >= version.Frames() {
		return nil
	}
	m.cl.Log.Error("refused a node of an older release, because the cluster is finalized and cannot be rolled back: "+
		"upgrade that node or stop it", "peer", peer.ID, "cluster_version", version)
	return fmt.Errorf("%w: the cluster is finalized at version %d, which %s does not support: upgrade it",
		transport.ErrRefused, version, peer.ID)
}

// An olderStream comes from a node of an older release.
type olderStream struct {
	transport.Stream
	manager *Manager
	peer    transport.Hello
}

func (s olderStream) Recv() ([]byte, error) {
	frame, err := s.Stream.Recv()
	if err != nil {
		return nil, err
	}
	return frame, s.manager.admit(s.peer)
}
