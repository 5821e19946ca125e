package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/node/secret"
)

func (f *findings) versions(answering []member) {
	versions := camps{}
	for _, m := range answering {
		versions.add(cmp.Or(m.Status.Version, "an unknown one"), m.ID)
		switch {
		case m.Earlier:
			f.add(Warning, "versions", m.ID, "The node is of an earlier version, which can't be examined: its clock, seeds, certificates, disk and Redis are not known.", "Update it.")
		case m.Facts == nil:
			f.add(Warning, "members", m.ID, fmt.Sprintf("The node could not be examined (%s).", m.Error), "Run drossel doctor again. If this lasts, read the node's log.")
		}
	}
	if len(versions) > 1 {
		f.add(Warning, "versions", "", fmt.Sprintf("The nodes run different versions: %v.", versions), "Finish the update, one node after the other, before you use what is new.")
	}
}

// unfinalized reports the features that wait for drossel upgrade finalize. That is only a note, because
// operators keep a cluster unfinalized for as long as they may want to roll back.
func (f *findings) unfinalized(told []member) {
	i := slices.IndexFunc(told, func(m member) bool { return len(m.Facts.Pending) > 0 })
	if i < 0 {
		return
	}
	f.add(Note, "versions", "",
		"The upgrade is not finalized, so these features are off: "+strings.Join(told[i].Facts.Pending, "; ")+".",
		"Run drossel upgrade finalize when all nodes are upgraded and you no longer need to roll back.")
}

func (f *findings) policies(answering, told []member) {
	for _, m := range answering {
		// That strict policies lack Redis is a finding of its own.
		said := m.host != nil && m.host.lacksRedis() && strings.Contains(m.Status.PolicyError, "--redis")
		if m.Status.PolicyError != "" && !said {
			f.add(Problem, "policies", m.ID, fmt.Sprintf("The node can't use its policies (%s).", m.Status.PolicyError),
				"Correct them, or their source. drossel policy validate checks a file.")
		}
		if m.Unknown != "" {
			f.add(Problem, "policies", m.ID, fmt.Sprintf("The node %s, and decides by other policies.", m.Unknown), "Update it.")
		}
	}
	texts, shown := camps{}, camps{} // files with different names may have the same text
	for _, m := range told {
		texts.add(m.Facts.PolicyDigest, m.ID)
		shown.add(m.Status.Policies, m.ID)
	}
	switch {
	case len(texts) > 1:
		f.add(Problem, "policies", "", fmt.Sprintf("The nodes have different policies: %v.", shown), "Give all the same file, or run drossel policy apply FILE at one of them.")
	case len(shown) == 1 && shown["none"] != nil:
		f.add(Note, "policies", "", "There are no policies, so only checks that bring a limit are limited.", "Begin with drossel policy init, then drossel policy apply.")
	}
}

// secretSteps name how far a secret is replaced, and the command that comes next.
var secretSteps = map[secret.Step]struct{ state, next string }{
	secret.Whole: {"one secret", ""},
	secret.Added: {"a new secret is added", "drossel secret use"},
	secret.Used:  {"the new secret is used", "drossel secret rm"},
}

// secrets advises the next step only if all members are known: it would lock out one that is behind.
func (f *findings) secrets(told []member, complete bool) {
	steps, secrets := camps{}, camps{}
	labels := make(map[string]string) // stand for the hashes, which stay among the nodes
	next := ""
	for _, m := range told {
		step, hash := secretSteps[secret.Step(m.Facts.SecretStep)], m.Facts.SecretHash
		labels[hash] = cmp.Or(labels[hash], fmt.Sprint("variant ", len(labels)+1))
		steps.add(step.state, m.ID)
		secrets.add(labels[hash], m.ID)
		next = step.next
	}
	const unfinished = "The secret is being replaced, and the old one is still accepted."
	switch {
	case len(steps) > 1:
		f.add(Warning, "secret", "", fmt.Sprintf("The nodes are at different steps of replacing the secret: %v.", steps), "Copy the newest --secret-file to all nodes before the next step.")
	case len(secrets) > 1:
		f.add(Problem, "secret", "", fmt.Sprintf("The nodes have different secret files: %v.", secrets), "Copy the --secret-file of one node to all others. Do each step of drossel secret on one file only.")
	case next != "" && !complete:
		f.add(Warning, "secret", "", unfinished, "Wait with the next step until all nodes can be examined.")
	case next != "":
		f.add(Warning, "secret", "", unfinished, "All nodes are ready for the next step: "+next+".")
	}
}

// sameRedis compares the servers of the nodes by their run_id if all are known, and else by their addresses.
func (f *findings) sameRedis(hosts []member) {
	names, processes := camps{}, camps{}
	identified, several := true, false
	for _, m := range hosts {
		var byName, byProcess []string
		for _, r := range m.host.Redis {
			byName = append(byName, fmt.Sprintf("%s/%d", r.Server, r.Database))
			byProcess = append(byProcess, fmt.Sprintf("run_id %.8s, database %d", r.Process, r.Database))
			identified = identified && r.Process != ""
		}
		if several = several || len(byName) > 1; byName != nil {
			slices.Sort(byName)
			slices.Sort(byProcess)
			names.add(strings.Join(byName, " + "), m.ID)
			processes.add(strings.Join(byProcess, " + "), m.ID)
		}
	}
	const remedy = "Give all nodes the same --redis, with addresses that lead to the same servers from everywhere."
	switch differ := identified && len(processes) > 1; {
	case len(names) > 1 && (differ || several): // keys are spread over several servers by their names
		f.add(Problem, "redis", "", fmt.Sprintf("The nodes count strict limits in different places: %v.", names), remedy)
	case differ:
		f.add(Problem, "redis", "", fmt.Sprintf("The same address leads to different Redis servers: %v.", processes), remedy)
	case len(names) > 1 && !identified:
		f.add(Warning, "redis", "", fmt.Sprintf("The nodes have different addresses for Redis: %v.", names), remedy)
	}
}

func (f *findings) sameDisks(hosts []member) {
	some := slices.ContainsFunc(hosts, func(m member) bool { return m.host.has(DataDir) })
	for _, m := range hosts {
		if some && !m.host.has(DataDir) && m.host.Needs.Durable == "" { // with durable limits it is reported anyway
			f.add(Warning, "disk", m.ID, "The node has no data directory, though others have one.", "Give each node a --data-dir of its own.")
		}
	}
}
