package keystore

import "errors"

// Scrub writes pending removals to disk. If the store can, it then overwrites all that it has deleted,
// which includes audit records.
func (s *Settings) Scrub() error {
	scrubber, ok := s.cfg.Store.(interface{ Scrub() error })
	if !ok {
		return nil
	}
	if !s.Save() {
		return errors.New("the removal is not on this node's disk: check its free space and its health")
	}
	return scrubber.Scrub()
}
