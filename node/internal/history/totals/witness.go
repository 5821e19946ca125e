package totals

import (
	"maps"
	"time"
)

// These are not methods, because meter.Meter.Totals makes those of a Store public.

// Current returns the shard that this process is writing today, or "" if it has none yet.
func Current(s *Store) ID {
	sh, _ := s.get(idOf(Day(time.Now()), s.cfg.Stream))
	return sh.ID
}

// Witness records in the current shard, if there is one, that other nodes have written shards of the same
// day. It ignores those of other days.
func Witness(s *Store, writers map[ID]string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	sh, ok := s.get(Current(s))
	all := make(map[ID]string) // readers may share the old map
	maps.Copy(all, sh.Witnessed)
	for id, node := range writers {
		if node != "" && node != s.node && id.Day() == sh.ID.Day() {
			all[id] = node
		}
	}
	if !ok || len(all) == len(sh.Witnessed) {
		return nil
	}
	sh.Witnessed = all
	s.urgent.Store(true) // a new process may have lost the copies that its predecessor held
	return s.update(sh, nil)
}
