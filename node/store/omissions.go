package store

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
)

// omissions describes the state that the directory has, or has lost, and that an export does not
// include.
func (s *Store) omissions() (all []string) {
	if s.hasBucket(nodeBucket) && s.TokenLoss().Certain {
		all = append(all, "the access tokens, which this directory has lost: export another node")
	}
	audited := false
	_ = s.db.View(func(tx *bbolt.Tx) error { // the function returns no error
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			first, _ := b.Cursor().First()
			audited = audited || first != nil && strings.HasPrefix(string(name), auditPrefix)
			return nil
		})
	})
	if audited {
		all = append(all, "the audit log: save it with drossel audit --json")
	}
	if shards, _ := os.ReadDir(historyDir(s.dir)); len(shards) > 1 { // one file only marks the stop
		all = append(all, "the usage history: save it with drossel state backup")
	}
	files, _ := os.ReadDir(s.dir) // openReadOnly has just read the directory
	for _, f := range files {
		if strings.Contains(f.Name(), ".aside-") {
			all = append(all, fmt.Sprintf("the damaged data in %q", f.Name()))
		} else if f.Name() == "usage" && f.IsDir() {
			all = append(all, "undelivered usage events, if any, in the folder usage")
		}
	}
	return all
}

// MissingNodes returns the nodes that the given exports list or await, but for which no export is given.
// Each key is on two nodes only, so a backup is complete only with the exports of all nodes.
func MissingNodes(exports ...Summary) []string {
	var missing []string
	for _, e := range exports {
		missing = slices.Concat(missing, e.Members, e.Awaited)
	}
	slices.Sort(missing)
	return slices.DeleteFunc(slices.Compact(missing), func(member string) bool {
		return slices.ContainsFunc(exports, func(e Summary) bool {
			return e.Name == member && !slices.Contains(e.Awaited, member) // an empty replacement awaits the original
		})
	})
}
