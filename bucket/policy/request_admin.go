package policy

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// An Edition is a policy revision, applied at one node for the whole cluster. If nodes have
// different revisions, the higher number wins everywhere. Concurrent revisions can have the same
// number, in which case the higher digest wins.
type Edition struct {
	// Number is the previous revision's number plus one.
	Number uint64 `json:"number"`
	// Digest is the digest of the text, in hex.
	Digest string `json:"digest"`
	// Name is the name of the file, for messages.
	Name string `json:"name"`
	// Node and Time record where and when the revision was applied.
	Node string    `json:"node"`
	Time time.Time `json:"time"`
	// Back is the number of the revision that this one rolls back to, or 0 if the text is new.
	Back uint64 `json:"back,omitempty"`
	// Withdrawn marks a revision without text, which returns each node to its own policy source.
	Withdrawn bool   `json:"withdrawn,omitempty"`
	Text      string `json:"text,omitempty"`
}

// After reports whether e supersedes other, which may be nil.
func (e *Edition) After(other *Edition) bool {
	return other == nil || cmp.Or(cmp.Compare(e.Number, other.Number), strings.Compare(e.Digest, other.Digest)) > 0
}

// String returns the number and the beginning of the digest, as in "3 (4f1c09ab)", or "none" if e is nil.
func (e *Edition) String() string {
	if e == nil {
		return "none"
	}
	return fmt.Sprintf("%d (%.8s)", e.Number, e.Digest)
}

// SourceKind is the kind of source that a node's policies come from. If nodes have different kinds,
// the higher one wins.
type SourceKind uint8

// The kinds of sources, lowest first.
const (
	SourceGiven   SourceKind = iota // the program that embeds the node
	SourceFile                      // a file on the node's machine
	SourceShared                    // an etcd or Consul key that all nodes watch
	SourceApplied                   // an applied revision (Edition)
)

var sourceKinds = [...]string{"given", "file", "shared", "applied"}

// String returns the name used in JSON.
func (k SourceKind) String() string {
	if int(k) < len(sourceKinds) {
		return sourceKinds[k]
	}
	return sourceKinds[SourceGiven]
}

// Source describes where a set of policies comes from.
type Source struct {
	Kind SourceKind
	// Name is the name of the file or key, for messages.
	Name string
	// Revision increases with each change at the source, and is the same on all nodes that have
	// these policies. It is at most 2^62 - 1, and 0 if the source does not number its changes.
	// A node that starts with a file of revision 1 takes the highest revision of its cluster's
	// files, so that neither it nor the others impose their limits.
	Revision uint64
}

// String returns the kind and the name, as in "file limits.yaml".
func (s Source) String() string { return strings.TrimSpace(s.Kind.String() + " " + s.Name) }

// Applied is the result of applying policies to a cluster.
type Applied struct {
	Edition Edition `json:"edition"` // without its text
	// Unchanged reports that the text was already in force, as this revision.
	Unchanged bool `json:"unchanged,omitempty"`
	// Kept reports that the node where the revision was applied has persisted it.
	Kept bool `json:"kept"`
	// Nodes lists every known node, including this one, with its revision.
	Nodes []NodeEdition `json:"nodes"`
	// Winner is a concurrent revision that supersedes this one. It is usually nil.
	Winner *Edition `json:"winner,omitempty"`
	// Losses describes the usage, settings and billing that the change has detached, each with its
	// position in the file and its remedy.
	Losses []string `json:"losses,omitempty"`
}

// NodeEdition describes which policy revision a node has.
type NodeEdition struct {
	Node    string `json:"node"`
	Has     bool   `json:"has"` // the node has the applied revision or a later one
	Edition string `json:"edition,omitempty"`
	Error   string `json:"error,omitempty"`
	// Lacks explains why the node cannot enforce the policies as written: it has no Redis address.
	Lacks string `json:"lacks,omitempty"`
}
