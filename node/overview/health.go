package overview

import (
	"fmt"
	"slices"
	"time"
)

const stepsAMinute = int(time.Minute / Step)

func (o *Overview) health() Answer {
	if self := o.nodes(func(n *Node) bool { return n.Name == o.AskedAt && n.CutOff }); len(self) > 0 {
		return Answer{
			Alarm: true, Headline: "This node is cut off. That is a cause.",
			Detail: "It has no quorum, so fallbacks decide its checks. The data covers only the nodes that it can reach.",
			Advice: "Start the missing nodes, or fix the network between them. To see what it waits for:", Command: "drossel members",
		}
	}
	if away := o.nodes((*Node).IsAway); len(away) > 0 {
		return o.without(away)
	}
	a := Answer{Alarm: true, Advice: "To find the cause:", Command: "drossel doctor"}
	byRule := lastMinute(o.History.DeniedByRule) > 0
	switch unwell := o.nodes(func(n *Node) bool { return n.Listed && (n.CutOff || n.Error != "" && !n.Older) }); {
	case len(unwell) > 0:
		a.Headline, a.Detail = names(unwell)+" can't be reached by some nodes.", "It may be a cause."
	case byRule:
		a.Headline = "All nodes respond, but fallbacks denied checks."
		a.Detail = "That is a cause: in the last minute an owner or Redis timed out, or ran out of memory."
	case o.policiesDiffer():
		a.Headline, a.Detail = "The nodes apply different policies.", "That may be a cause: the decision depends on the node that receives the check."
	case o.Unowned > 0:
		a.Headline, a.Detail = "Some keys have no owner.", "That may be a cause. It takes a moment while nodes come and go."
	case len(o.Nodes) == 1:
		return Answer{
			Headline: "The only node is healthy.", Detail: "Its counters have no replica. " + o.asWritten(),
			Advice: "To survive the loss of a node, run three.",
		}
	default:
		return Answer{Headline: fmt.Sprintf("All %d nodes are healthy.", len(o.Nodes)), Detail: sentences(o.mayFail(), o.asWritten())}
	}
	return a
}

// without is the health of a cluster of which some nodes are unreachable.
func (o *Overview) without(away []Node) Answer {
	first := slices.MinFunc(away, func(a, b Node) int { return a.Heard.Compare(b.Heard) })
	a := Answer{Alarm: true, Headline: first.Name + " is " + first.State + ".", Advice: "Start " + names(away) + " again. Keys move back automatically."}
	if len(away) > 1 {
		a.Headline = names(away) + " are unreachable."
	}
	if !first.Heard.IsZero() {
		a.Detail = fmt.Sprintf("Last seen %v ago.", o.Time.Sub(first.Heard).Round(time.Second))
	}
	if first.Listed {
		a.Advice += " A node that stays down is removed after a while. You can remove it now, but never while it is still running:"
		a.Command = Command("drossel members rm", first.Name)
	}
	var doubts []string
	if o.Unowned > 0 {
		doubts = append(doubts, counted(o.Unowned, "partition has", "partitions have")+" no owner.")
	}
	if lastMinute(o.History.DeniedByRule) > 0 {
		doubts = append(doubts, "Fallbacks denied checks in the last minute.")
	}
	if o.denialsRoseSince(first.Heard) {
		doubts = append(doubts, "Denials have risen since about that time.")
	}
	if len(doubts) > 0 {
		a.Headline += " It may be a cause."
		a.Detail = sentences(a.Detail, sentences(doubts...), o.mayFail())
	} else {
		a.Headline += " It is not the cause."
		a.Detail = sentences(a.Detail, "Every key has an owner.", o.mayFail(), o.asWritten())
	}
	return a
}

// denialsRoseSince compares shares and not rates, because the history lacks the checks of nodes that are unreachable. The step just before the time counts
// by itself too, so that a rise shortly before a loss is not put down to the loss.
func (o *Overview) denialsRoseSince(t time.Time) bool {
	h := &o.History
	at := len(h.Denied) - 1 - int(o.Time.Truncate(Step).Sub(t.Truncate(Step))/Step)
	if at < 1 || at >= len(h.Denied) {
		return false
	}
	share := func(from, to int) float64 {
		denied := sum(h.Denied[from:to])
		return denied / max(denied+sum(h.Admitted[from:to]), 1e-9)
	}
	before := max(share(max(0, at-stepsAMinute), at), share(at-1, at))
	return share(at, len(h.Denied)) > 1.5*before+0.001
}

func (o *Overview) mayFail() string {
	listed := len(o.nodes(func(n *Node) bool { return n.Listed }))
	well := len(o.nodes(func(n *Node) bool { return n.Listed && !n.IsAway() }))
	if spare := well - (listed/2 + 1); spare > 0 {
		return counted(spare, "node", "nodes") + " may fail."
	}
	return "No further node may fail."
}

func (o *Overview) asWritten() string {
	if lastMinute(o.History.ByRule) > 0 {
		return "Fallbacks admitted checks in the last minute, and denied none."
	}
	return "Limits are enforced normally."
}

func (o *Overview) policiesDiffer() bool {
	known := o.nodes(func(n *Node) bool { return n.Error == "" })
	return slices.ContainsFunc(known, func(n Node) bool { return n.Digest != known[0].Digest })
}

func (o *Overview) nodes(which func(*Node) bool) []Node {
	return slices.DeleteFunc(slices.Clone(o.Nodes), func(n Node) bool { return !which(&n) })
}

func lastMinute(rates []float64) float64 { return sum(rates[max(0, len(rates)-stepsAMinute-1):]) }

func sum(rates []float64) (all float64) {
	for _, r := range rates {
		all += r
	}
	return all
}
