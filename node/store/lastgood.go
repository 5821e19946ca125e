package store

import "github.com/drossel-dev/drossel/node"

var lastGoodKey = []byte("last-good-policies")

type lastGood struct {
	Text     string          `json:"text"`
	Kind     node.SourceKind `json:"kind"`
	Name     string          `json:"name"`
	Revision uint64          `json:"revision"`
}

// LastGoodPolicies returns the latest valid text of the node's own policy source, or "" if there is none.
func (s *Store) LastGoodPolicies() (text string, from node.Source, err error) {
	var p lastGood
	err = s.get(lastGoodKey, &p)
	return p.Text, node.Source{Kind: p.Kind, Name: p.Name, Revision: p.Revision}, err
}

// KeepLastGoodPolicies replaces that text. It is a copy of the source, so exports omit it.
func (s *Store) KeepLastGoodPolicies(text string, from node.Source) error {
	return s.put(lastGoodKey, lastGood{text, from.Kind, from.Name, from.Revision})
}
