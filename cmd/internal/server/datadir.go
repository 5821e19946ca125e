package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/node"
)

// noDataDir is the value of --data-dir that accepts the loss of all state.
const noDataDir = "none"

// defaultSuffix ends the name of every default data directory.
const defaultSuffix = ".drossel"

// chooseDataDir applies the default of --data-dir. Afterwards o.dataDir is "" if the node has no directory.
func (o *Options) chooseDataDir() {
	switch {
	case o.dataDir == noDataDir:
		o.dataDir, o.acceptsLoss = "", true
	case o.dataDir != "": // the operator has chosen one
	case len(o.node.Join) > 0: // it may be one of many containers, whose directories are lost with them
		o.policies.refusesDurable = true
		o.node.NoQuotas = api.DataDirAdvice
	default:
		o.dataDir = defaultDataDir(o.node.Name, o.node.Gossip)
		o.hasDefaultDir = o.dataDir != ""
	}
}

// defaultDataDir returns the directory for a node that joins no other, or "" if no restart could find it again.
func defaultDataDir(name, gossip string) string {
	switch _, port, err := net.SplitHostPort(gossip); {
	case name != "":
		return url.QueryEscape(name) + defaultSuffix
	// The gossip address has no port to name the directory after.
	case err != nil:
		return "node" + defaultSuffix
	// Port 0 would be another port after each restart.
	case port != "0":
		return port + defaultSuffix
	}
	return ""
}

// dataDirError explains that the data directory cannot be used.
func (o *Options) dataDirError(err error) error {
	if o.hasDefaultDir {
		return fmt.Errorf("cannot use the default data directory %s: %w: set --data-dir to another one, "+
			"or to none if all state may be lost", o.dataDir, err)
	}
	return fmt.Errorf("--data-dir: %w", err)
}

// seenName is the file in the data directory that has a hash of the policy file, as the running daemon last read it.
const seenName = "policy.seen"

func hashOfText(text []byte) []byte { return fmt.Appendf(nil, "%x\n", sha256.Sum256(text)) }

// hasSeen reports whether a daemon on dir has last read the policy file as it is now. isKnown is false if it
// has read none.
func (f *policyFlags) hasSeen(dir string) (hasSeen, isKnown bool) {
	seen, err := os.ReadFile(filepath.Join(dir, seenName))
	text, fileErr := os.ReadFile(f.file)
	isKnown = dir != "" && err == nil && fileErr == nil
	return isKnown && bytes.Equal(seen, hashOfText(text)), isKnown
}

// adoptEdit applies a policy file that was edited while the daemon was stopped, and after the last
// drossel policy apply. If a new or edited file cannot take effect, and the data directory is the
// default one, it returns an error: that directory may be left over from another experiment.
func (o *Options) adoptEdit(ctx context.Context, n *node.Node) error {
	hasSeen, isKnown := o.policies.hasSeen(o.dataDir)
	if o.policies.file == "" || hasSeen || n.Ready() != nil {
		return nil
	}
	status, problem := n.PolicyStatus(), ""
	applied, err := n.Edition(status.Edition)
	file, statErr := os.Stat(o.policies.file)
	switch isOverruled := status.Overruled != "" && err == nil && statErr == nil; {
	// No applied revision overrules the file, so it is in force unless the node has refused it.
	case status.Edition == 0:
		problem = status.Error
	// The file has changed since the daemon last read it, and is newer than the applied revision.
	case isKnown && isOverruled && file.ModTime().After(applied.Time) && o.node.Policies != nil:
		if _, err := n.Apply(policy.WithLossCheck(ctx), o.policies.file, o.node.Policies.Text()); err != nil {
			problem = err.Error()
			o.node.Logger.Error("an edit of the policies is refused, so the applied ones stay in force", "error", err)
		}
	}
	if problem == "" || !o.hasDefaultDir {
		return nil
	}
	return fmt.Errorf("%s\n%s has the API keys, balances, bills and counts of an earlier run: to keep them and its "+
		"policies, add --data-dir %[2]s; to start afresh without them, move it away", problem, o.dataDir)
}
