package store_test

import (
	"bytes"
	"testing"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
)

func wantVersion(t *testing.T, dir string, want uint32, wantKnown bool) {
	t.Helper()
	s, _ := opened(t, dir)
	defer s.Close()
	if version, known, err := s.ClusterVersion(); version != want || known != wantKnown || err != nil {
		t.Errorf("ClusterVersion() = %d, %v, %v, want %d, %v", version, known, err, want, wantKnown)
	}
}

func TestClusterVersion(t *testing.T) {
	fresh := t.TempDir()
	wantVersion(t, fresh, 0, false)
	wantVersion(t, fresh, 0, false)       // a start that fails does not make it the data of a release
	wantVersion(t, filled(t, 1), 0, true) // an older release has used it since

	dir := t.TempDir()
	s, _ := opened(t, dir)
	for _, version := range []uint32{1, 0, 1} {
		if err := s.KeepClusterVersion(version); err != nil {
			t.Fatal(err)
		}
		if got, _, err := s.ClusterVersion(); got != version || err != nil {
			t.Fatalf("ClusterVersion() = %d, %v, want %d", got, err, version)
		}
	}
	for i := range node.MaxEditions + 1 {
		if err := s.KeepEdition(edition(uint64(i+1), "aa")); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := s.Editions(); len(all) != node.MaxEditions || err != nil {
		t.Errorf("%d revisions, %v, want %d", len(all), err, node.MaxEditions)
	}
	s.Close()
	wantVersion(t, dir, 1, true)
	if sum, err := store.Verify(dir); sum.ClusterVersion != 1 || sum.Editions != node.MaxEditions || err != nil {
		t.Errorf("Verify: %+v, %v", sum, err)
	}

	imported := t.TempDir()
	for _, step := range []struct {
		from string
		want uint32
	}{{fresh, 0}, {dir, 1}, {fresh, 1}} {
		if _, err := store.Import(bytes.NewReader(exported(t, step.from)), imported, nil); err != nil {
			t.Fatal(err)
		}
		wantVersion(t, imported, step.want, true)
	}
}

func TestFoundedEmptyIsExported(t *testing.T) {
	empty, upgraded := t.TempDir(), filled(t, 1)
	s, _ := opened(t, empty)
	if err := s.KeepFoundedEmpty(true); err != nil {
		t.Fatal(err)
	}
	s.Close()
	imported := t.TempDir()
	for i, from := range []string{empty, empty, upgraded, empty} {
		if _, err := store.Import(bytes.NewReader(exported(t, from)), imported, nil); err != nil {
			t.Fatal(err)
		}
		if sum, err := store.Verify(imported); sum.FoundedEmpty != (i < 2) || err != nil {
			t.Errorf("after import %d: %+v, %v", i, sum, err)
		}
	}
}
