package limit

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/review"
	"github.com/drossel-dev/drossel/node/source"
	"github.com/drossel-dev/drossel/node/source/file"
	"github.com/drossel-dev/drossel/node/store"
)

// leaveTimeout is how long a handoff may make no progress. It is shorter than the 30 s that
// Kubernetes gives a pod to terminate.
const leaveTimeout = 20 * time.Second

// firstRevision is the revision of the policy file until it is reloaded. With the file's modification
// time, a canary would impose its limits on all instances.
const firstRevision = 1

// embed starts a node in this process as the backend.
func (l *Limiter) embed(cfg *Config) (err error) {
	nc := cfg.Cluster
	hasDisk := nc.Store != nil || nc.Groups != nil || cfg.hasDataDir()
	if nc.Gossip != "" || hasDisk || nc.KeepDenials > 0 { // any other node has nothing to report
		nc.Logger = cmp.Or(nc.Logger, cfg.Logger)
	}
	switch {
	case cfg.hasNoLimits():
		nc.Policies, err = policy.NewSet()
	case cfg.Rate != "":
		nc.Policies, err = policyOfRate(cfg)
	case cfg.File != "":
		nc.Policies, err = readPolicies(cfg.File)
		nc.PolicySource = node.Source{Kind: node.SourceFile, Name: cfg.File, Revision: firstRevision}
	}
	if err == nil && l.policy != "" {
		_, err = nc.Policies.Policy(l.policy)
	}
	if err != nil {
		return invalid(err)
	}
	logWarnings(cfg.Logger, cmp.Or(cfg.File, "Cluster.Policies"), nc.Policies)
	if names := nc.Policies.Names(); len(names) == 1 {
		l.policy = names[0]
	}

	nc.RequireStore = cfg.DataDir != noDataDir
	var disk *store.Store
	if cfg.hasDataDir() {
		if disk, err = l.openDataDir(cfg.DataDir, &nc); err != nil {
			return err
		}
	}
	n, err := node.New(nc)
	if err != nil {
		return err
	}
	l.backend, l.node = n, n
	if cfg.Rate != "" {
		n.NoteRateInCode(nc.Policies)
	}
	l.closers = append(l.closers, func() error {
		ctx, cancel := node.LeaveContext(n, leaveTimeout)
		defer cancel()
		return errors.Join(n.Leave(ctx), n.Close())
	})
	if disk != nil && nc.Gossip != "" { // all standalone nodes have the same name
		if err := disk.KeepName(n.Name()); err != nil {
			cfg.Logger.Error("could not store this node's name: set Cluster.Name, or it may change at the next start",
				"error", err)
		}
	}
	if err := n.Start(context.Background()); err != nil || cfg.File == "" {
		return err
	}
	return l.watch(cfg.File, nc.Policies.Text(), cfg.Header != "", cfg.Logger)
}

// logWarnings logs what drossel policy validate would warn about, if set was parsed from a text.
func logWarnings(log *slog.Logger, name string, set *policy.Set) {
	for _, warning := range review.File(name, set).Warnings {
		log.Warn("policy warning; the policies apply as written", "at", warning.String())
	}
}

func policyOfRate(cfg *Config) (*policy.Set, error) {
	rate, err := cfg.limit()
	if err != nil {
		return nil, err
	}
	limit := policy.Limit{Limit: rate}
	if cfg.FailClosed {
		limit.OnUnreachable = policy.UnreachableDeny
	}
	return policy.NewSet(policy.Policy{
		Name: cmp.Or(cfg.Policy, "default"), Key: []string{"client"}, Limits: []policy.Limit{limit},
	})
}

func readPolicies(name string) (*policy.Set, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return review.Parse(name, text)
}

// watch applies the changes of a policy file until the Limiter is closed. reviewed is the text in
// use, whose warnings have been logged.
func (l *Limiter) watch(name, reviewed string, keysByHeader bool, log *slog.Logger) error {
	src, err := file.New(file.Config{Path: name})
	if err != nil {
		return err
	}
	var rejected error // why the latest text was not applied
	report := func(err error) {
		l.node.PoliciesFailed(err)
		if err != nil {
			log.Error("the policy file was not applied, and the previous policies stay in force", "error", err)
		}
	}
	found := func(f source.Found) {
		var set *policy.Set
		if set, rejected = policy.Parse(f.Name, f.Text); rejected == nil && (l.named || keysByHeader) {
			_, rejected = set.Policy(l.policy)
		}
		if rejected == nil && keysByHeader && !l.named && set.Len() > 1 { // the next start would fail
			rejected = errHeaderNeedsPolicy
		}
		if rejected == nil && set.Text() == reviewed { // no reload, so the node keeps its revision
			f.Revision = firstRevision
		}
		if rejected == nil {
			rejected = l.node.SetPolicies(set, node.Source{Kind: node.SourceFile, Name: f.Name, Revision: f.Revision})
		}
		if rejected == nil && set.Text() != reviewed {
			reviewed = set.Text()
			logWarnings(log, name, set)
		}
		report(rejected)
	}
	l.goUntilClosed(func(ctx context.Context) {
		report(src.Watch(ctx, found, func(err error) { report(cmp.Or(err, rejected)) }))
	})
	return nil
}
