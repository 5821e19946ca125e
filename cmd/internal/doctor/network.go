package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/ring/gossip"
)

// network tells members that are down from those that run and are not reached. One that is down is a single finding, however many miss it.
func (f *findings) network(all, told []member) {
	alive := signsOfLife(all, told)
	for _, m := range all {
		switch {
		case m.Status != nil:
		case alive[m.ID]:
			f.add(Warning, "members", m.ID, "The node runs, but was not examined: it does not answer the node that was asked.", "Run drossel doctor with the --addr of this node.")
		case m.Listed:
			f.add(Problem, "members", m.ID, "The node does not answer: it has ended, hangs or is cut off.",
				"Start it, or run drossel doctor serve on its machine. Only if it is gone for good, remove it with drossel members rm.")
		}
	}
	for _, m := range told {
		for _, u := range m.Facts.Unreached {
			switch {
			case !alive[u.ID]:
			case u.Error != "":
				f.peerPort(m.ID, u.ID, u.Peer, u.Error)
			default:
				f.add(Problem, "ports", m.ID, fmt.Sprintf("Nothing is heard from %s, though it runs.", u.ID), "Open the peer ports between the two in both directions.")
			}
		}
		for _, a := range m.Facts.Gossip.Members {
			if alive[a.Name] {
				f.gossipPort(m.ID, a)
			}
		}
		f.seeds(m.ID, m.Facts.Gossip.Seeds)
	}
}

// signsOfLife returns the members that some node has just heard from.
func signsOfLife(all, told []member) map[string]bool {
	alive := make(map[string]bool)
	for _, m := range all {
		alive[m.ID] = m.Status != nil
	}
	for _, m := range told {
		for _, a := range m.Facts.Gossip.Members {
			alive[a.Name] = alive[a.Name] || a.Outcome == gossip.Answered || a.Outcome == gossip.NoUDP
		}
	}
	return alive
}

func (f *findings) peerPort(node, member, addr, why string) {
	f.add(Problem, "ports", node, fmt.Sprintf("%s runs, but its peer port %s is not reached (%s).", member, addr, why),
		"Open that port for TCP from all nodes, or correct its --peer-advertise. After an error of TLS, compare --peer-tls and --peer-ca.")
}

func (f *findings) gossipPort(node string, a gossip.Answer) {
	switch a.Outcome {
	case gossip.Answered:
	case gossip.NoUDP:
		f.add(Problem, "ports", node, fmt.Sprintf("The gossip port %s of %s answers over TCP, but not over UDP.", a.Addr, a.Name), "Open that port for UDP from all nodes.")
	default:
		what, remedy := trouble(a, "Open that port for TCP and UDP from all nodes, or correct its --gossip-advertise.")
		f.add(Problem, "ports", node, fmt.Sprintf("The gossip port %s of %s %s.", a.Addr, a.Name, what), remedy)
	}
}

// seeds reports those that are of no use. That is a problem if no other is left, because the node then can't find its cluster when it starts.
func (f *findings) seeds(node string, answers []gossip.Answer) {
	level, more := Problem, " No seed leads to the cluster."
	var good []string
	for _, a := range answers {
		if a.Outcome == gossip.Answered {
			level, more, good = Warning, "", append(good, a.Name)
		}
	}
	for _, a := range answers {
		// One address of a name is enough: it may have some of IPv6 on which no node listens.
		if a.Outcome == gossip.Answered || a.Outcome == gossip.Unreachable && slices.Contains(good, a.Name) {
			continue
		}
		name := a.Name
		if a.Addr != "" && a.Addr != name {
			name += " at " + a.Addr
		}
		what, remedy := trouble(a, "See that a node runs with this --gossip address and that the port is open, or replace it in --join.")
		f.add(level, "seeds", node, fmt.Sprintf("The seed %s %s.%s", name, what, more), remedy)
	}
}

// trouble says what a gossip address does, beginning with a verb, and what helps.
func trouble(a gossip.Answer, ifSilent string) (what, remedy string) {
	switch a.Outcome {
	case gossip.Unresolved:
		return fmt.Sprintf("has no address (%s)", lastCause(a.Detail)), "Correct the name in --join, or publish it in DNS."
	case gossip.Refused:
		return "hangs up, as a node of another cluster does", "Give all nodes the same --cluster-name and --secret-file, and see that this is the address of --gossip."
	case gossip.OtherParameters:
		parameters, _, _ := strings.Cut(a.Detail, " secret=")
		return fmt.Sprintf("has another ring (%s)", parameters), "Give all nodes the same --partitions."
	}
	return fmt.Sprintf("does not answer (%s)", lastCause(a.Detail)), ifSilent
}

// lastCause returns the end of an error of the network, without the addresses before it.
func lastCause(text string) string {
	parts := strings.Split(text, ": ")
	return parts[len(parts)-1]
}
