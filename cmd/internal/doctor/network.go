package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/ring/gossip"
)

// checkNetwork distinguishes members that are down from members that run but are unreachable. A member
// that is down yields one finding, however many nodes fail to reach it.
func (f *findings) checkNetwork(all, withFacts []member) {
	alive := aliveMembers(all, withFacts)
	for _, m := range all {
		switch {
		case m.Status != nil:
		case alive[m.ID]:
			f.add(Warning, "members", m.ID,
				"The node is running but was not examined: it does not answer the node that you queried.",
				"Run drossel doctor with the --addr of this node.")
		case m.Listed:
			f.add(Problem, "members", m.ID, "The node does not answer: it has stopped, hangs or is cut off.",
				"Start it, or run drossel doctor serve on its machine. "+
					"If it is permanently gone, remove it with drossel members rm.")
		}
	}
	for _, m := range withFacts {
		for _, u := range m.Facts.Unreached {
			switch {
			case !alive[u.ID]:
			case u.Error != "":
				f.addPeerPortProblem(m.ID, u.ID, u.Peer, u.Error)
			default:
				f.add(Problem, "ports", m.ID, fmt.Sprintf("Nothing is received from %s, though it is running.", u.ID),
					"Open the peer ports between the two in both directions.")
			}
		}
		for _, a := range m.Facts.Gossip.Members {
			if alive[a.Name] {
				f.checkGossipPort(m.ID, a)
			}
		}
		f.checkSeeds(m.ID, m.Facts.Gossip.Seeds)
	}
}

// aliveMembers reports for each member whether any node has just received an answer from it.
func aliveMembers(all, withFacts []member) map[string]bool {
	alive := make(map[string]bool)
	for _, m := range all {
		alive[m.ID] = m.Status != nil
	}
	for _, m := range withFacts {
		for _, a := range m.Facts.Gossip.Members {
			alive[a.Name] = alive[a.Name] || a.Outcome == gossip.Answered || a.Outcome == gossip.NoUDP
		}
	}
	return alive
}

func (f *findings) addPeerPortProblem(node, member, addr, cause string) {
	f.add(Problem, "ports", node,
		fmt.Sprintf("%s is running, but its peer port %s is unreachable (%s).", member, addr, cause),
		"Open that port for TCP from all nodes, or correct its --peer-advertise. "+
			"After a TLS error, compare --peer-tls and --peer-ca.")
}

func (f *findings) checkGossipPort(node string, a gossip.Answer) {
	switch a.Outcome {
	case gossip.Answered:
	case gossip.NoUDP:
		f.add(Problem, "ports", node,
			fmt.Sprintf("The gossip port %s of %s answers over TCP, but not over UDP.", a.Addr, a.Name),
			"Open that port for UDP from all nodes.")
	default:
		what, remedy := describeFailure(a,
			"Open that port for TCP and UDP from all nodes, or correct its --gossip-advertise.")
		f.add(Problem, "ports", node, fmt.Sprintf("The gossip port %s of %s %s.", a.Addr, a.Name, what), remedy)
	}
}

// checkSeeds reports unusable seeds. If no seed works, the findings are problems rather than warnings,
// because the node cannot find its cluster when it starts.
func (f *findings) checkSeeds(node string, answers []gossip.Answer) {
	level, suffix := Problem, " No seed leads to the cluster."
	var good []string
	for _, a := range answers {
		if a.Outcome == gossip.Answered {
			level = Warning
			suffix = ""
			good = append(good, a.Name)
		}
	}
	for _, a := range answers {
		// One working address per name is enough. A name may also have IPv6 addresses on which no
		// node listens.
		if a.Outcome == gossip.Answered || a.Outcome == gossip.Unreachable && slices.Contains(good, a.Name) {
			continue
		}
		name := a.Name
		if a.Addr != "" && a.Addr != name {
			name += " at " + a.Addr
		}
		what, remedy := describeFailure(a,
			"Check that a node runs with this --gossip address and that the port is open, or replace it in --join.")
		f.add(level, "seeds", node, fmt.Sprintf("The seed %s %s.%s", name, what, suffix), remedy)
	}
}

// describeFailure returns a verb phrase that describes a failed gossip probe, and the remedy.
// ifSilent is the remedy for an address that does not answer.
func describeFailure(a gossip.Answer, ifSilent string) (what, remedy string) {
	switch a.Outcome {
	case gossip.Unresolved:
		return fmt.Sprintf("does not resolve (%s)", lastCause(a.Detail)),
			"Correct the name in --join, or publish it in DNS."
	case gossip.Refused:
		return "closes the connection, as a node of another cluster would",
			"Give all nodes the same --cluster-name and --secret-file, and check that this is a --gossip address."
	case gossip.OtherParameters:
		parameters, _, _ := strings.Cut(a.Detail, " secret=")
		return fmt.Sprintf("has different ring parameters (%s)", parameters), "Give all nodes the same --partitions."
	}
	return fmt.Sprintf("does not answer (%s)", lastCause(a.Detail)), ifSilent
}

// lastCause returns the innermost cause of an error message, without the operations and addresses
// before it.
func lastCause(text string) string {
	parts := strings.Split(text, ": ")
	return parts[len(parts)-1]
}
