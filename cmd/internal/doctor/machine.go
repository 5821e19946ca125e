package doctor

import (
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/ring/gossip"
)

// Machine has the facts about a node that is to start.
type Machine struct {
	// Mistakes are the reasons for which serve would refuse its settings.
	Mistakes []string
	// SourceError says why etcd or Consul has given no policies.
	SourceError string
	Ports       []Port
	// Gossip is nil if mistakes have kept the seeds from being tried.
	Gossip *gossip.Survey
	Store  store.Peeked
	Host   Host
}

// Port is an address that a node would listen on.
type Port struct {
	Flag, Network, Addr string
	// Announced says that other nodes are told to use Addr.
	Announced bool
	// Error says why it can't be opened, and InUse whether that is because it is open already. Twice is an earlier flag with the same port.
	Error string
	InUse bool
	Twice string
}

// OfMachine judges whether a node can start and join.
func OfMachine(m *Machine) Report {
	var f findings
	for _, text := range m.Mistakes {
		f.add(Problem, "settings", "", text, "Correct this, or the node does not start.")
	}
	if m.SourceError != "" {
		f.add(Problem, "policies", "", fmt.Sprintf("The node would start without its own policies (%s).", m.SourceError), "Correct the key, or the flags for etcd or Consul.")
	}
	running := m.Gossip != nil && m.Gossip.Running
	if running {
		f.add(Warning, "ports", "", "A node with this label and secret already runs at the address of --gossip.",
			"If it is the one that you mean, drossel doctor --addr examines it. A second node needs ports and a --data-dir of its own.")
	}
	for _, p := range m.Ports {
		f.port(p, running)
	}
	if m.Gossip != nil {
		f.joining(m.Gossip, m.Ports)
	} else {
		f.add(Note, "seeds", "", "No seed was tried.", "Run this again when the settings are right.")
	}
	if m.Store.InUse && !running {
		f.add(Problem, "disk", "", "Another process uses the data directory.", "End it, or give each node a --data-dir of its own.")
	}
	if m.Store.Damage != "" {
		f.add(Problem, "disk", "", fmt.Sprintf("The database in the data directory can't be read (%s).", m.Store.Damage),
			"The node will move it aside, and take what the other nodes have. If there are none, restore a backup with drossel state import.")
	}
	f.host("", &m.Host)
	return f.report("for a node on this machine")
}

func (f *findings) port(p Port, running bool) {
	switch {
	case p.Error == "":
	case p.Twice != "":
		f.add(Problem, "ports", "", fmt.Sprintf("%s %s has the same port as %s.", p.Flag, p.Addr, p.Twice), "Choose another. By default --peer has the port after that of --gossip.")
	case !p.InUse:
		f.add(Problem, "ports", "", fmt.Sprintf("%s %s can't be opened (%s).", p.Flag, p.Addr, lastCause(p.Error)), "Choose an address of this machine, and a port that this user may open.")
	case !running:
		f.add(Problem, "ports", "", fmt.Sprintf("%s %s is in use.", p.Flag, p.Addr), "End the process that listens there, or choose another port.")
	}
}

func (f *findings) joining(s *gossip.Survey, ports []Port) {
	remote := slices.ContainsFunc(s.Seeds, func(a gossip.Answer) bool { return a.Addr != "" && node.OffLoopback(a.Addr) })
	for _, p := range ports {
		if remote && p.Announced && !node.OffLoopback(p.Addr) {
			f.add(Problem, "ports", "", fmt.Sprintf("%s %s is on loopback, and the seeds are not: nodes on other machines can't reach it.", p.Flag, p.Addr),
				"Listen on 0.0.0.0, or on the address of this machine.")
		}
	}
	f.seeds("", s.Seeds)
	if s.Namesake != "" {
		f.add(Problem, "members", "", fmt.Sprintf("The member at %s has the name of this node, and would cease to decide.", s.Namesake),
			"Give each node a --name of its own. A copied data directory brings its name along.")
	}
	for i, a := range s.Members {
		f.gossipPort("", a)
		if p := s.Peers[i]; p.Outcome != gossip.Answered && a.Outcome != gossip.Unreachable {
			f.peerPort("", p.Name, p.Addr, lastCause(p.Detail))
		}
	}
}
