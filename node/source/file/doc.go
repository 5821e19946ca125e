// Package file watches a file that holds the policies.
//
// It detects every kind of change: a write in place, an editor that replaces the file, deletion and
// recreation, and the update of a Kubernetes ConfigMap, whose file is a symlink into a directory
// that is itself a symlink. It watches the directory of the path and that of the symlink's target,
// with inotify, kqueue or the like. It also polls every few seconds, for file systems without
// notifications, such as NFS, and in case a parent directory is swapped.
//
// A text is accepted once it has been read twice, 25 ms apart, so that a partly written file is
// ignored. The same applies to a file that is missing or unreadable.
//
// The package does not lock the file. If a writer pauses for longer than that, half of its text is
// reported. To avoid this, write a temporary file and rename it.
package file
