package store

import "github.com/drossel-dev/drossel/node/internal/base/diskspace"

// Dir returns the store's directory. A node reports the free space there.
func (s *Store) Dir() string { return s.dir }

// DiskSpace returns the bytes available on the file system of dir, and its size. Both are 0 if unknown.
func DiskSpace(dir string) (free, size uint64) { return diskspace.Of(dir) }
