package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Write creates or replaces a file with the output of write. Only the current user can read the
// new file. If write fails, an existing file is unchanged.
func Write(name string, write func(io.Writer) error) error {
	return swap(name, func(f *os.File) error { return write(f) })
}

// Replace replaces the contents of an existing file, and keeps its owner and mode. It follows
// symbolic links instead of replacing them.
func Replace(name string, text []byte) error {
	name, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	info, err := os.Stat(name)
	if err != nil {
		return err
	}
	return swap(name, func(f *os.File) error {
		_, err := f.Write(text)
		return errors.Join(err, keepOwner(f, info), f.Chmod(info.Mode().Perm()))
	})
}

// swap fills a temporary file of mode 0600, and renames it to name.
func swap(name string, fill func(*os.File) error) error {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is a directory or a device: name a regular file", name)
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".new-*")
	if err != nil {
		return err
	}
	err = fill(f)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
