package totals

import (
	"bytes"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"os"
	"testing"
	"time"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, dir string) *Store {
	s, err := Open(Config{Dir: dir, Stream: "a", Retention: 10 * 24 * time.Hour, MaxBytes: 1 << 30})
	must(t, err)
	return s
}

func one(at time.Time, subject string) Batch {
	b := make(Batch)
	b.Add(at, "p", subject, "", "requests", "1")
	return b
}

func TestSumsMatchRationalArithmetic(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	random := rand.New(rand.NewPCG(1, 2))
	suffixes := []string{"", " ", "+", "%20", "\n", "ä", "\x00", "=1 "}
	values := []string{"1", "-0.000000001", "9223372036854775807", "0.300000000", "-20"}
	want := make(map[string]*big.Rat)
	for interval := uint64(1); interval <= 4; interval++ {
		b := make(Batch)
		for range 500 {
			subject := fmt.Sprint(random.IntN(30)) + suffixes[random.IntN(len(suffixes))]
			value := values[random.IntN(len(values))]
			b.Add(now, "p", subject, fmt.Sprint(random.IntN(3)), "price", value)
			b.Add(now, "p2", subject, "", "price", "7")
			sum, _ := new(big.Rat).SetString(value)
			if want[subject] != nil {
				sum.Add(sum, want[subject])
			}
			want[subject] = sum
		}
		must(t, open(t, dir).Add("a", interval, b))
		must(t, open(t, dir).Add("a", interval, b)) // a replay
	}
	s := open(t, dir)
	for subject, sum := range want {
		sums := make(Sums)
		must(t, s.Sum(idOf(Day(now), "a"), Query{Policy: "p", Subject: subject, BySubject: true}, sums))
		got, ok := new(big.Rat).SetString(sums[Group{Subject: subject}].Decimals()["price"])
		if len(sums) != 1 || !ok || got.Cmp(sum) != 0 {
			t.Fatalf("%q: got %v, want %v", subject, sums, sum)
		}
	}
}

func TestDamageIsNoticed(t *testing.T) {
	s, now := open(t, t.TempDir()), time.Now()
	must(t, s.Add("a", 1, one(now, "ann")))
	sh := s.List()[0]
	file, err := s.Export(sh.ID)
	must(t, err)
	for i := range file {
		flipped := bytes.Clone(file)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, file[:i]} {
			must(t, os.WriteFile(s.path(sh), damaged, 0o600))
			if s.Sum(sh.ID, Query{Policy: "p"}, make(Sums)) == nil || s.Import(damaged) == nil {
				t.Fatalf("accepted %q", damaged)
			}
		}
	}
	must(t, s.Add("a", 2, one(now, "bob")))
	if got := s.List()[0]; len(got.Gaps) != 1 {
		t.Errorf("the next write hides the damage: %+v", got)
	}
}

func TestFailedWriteIsRemembered(t *testing.T) {
	s := open(t, t.TempDir())
	must(t, os.Mkdir(s.temporary(), 0o700))
	err := s.Add("a", 1, one(time.Now(), "ann"))
	if got := open(t, s.cfg.Dir).List(); err == nil || len(got) != 1 || got[0].Lost == "" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestPrune(t *testing.T) {
	s := open(t, t.TempDir())
	for _, age := range []int{20, 4, 2} {
		must(t, s.Add("a", 1, one(time.Now().AddDate(0, 0, -age), "ann")))
	}
	s.cfg.MaxBytes = s.List()[0].Size
	must(t, s.Prune())
	if got := open(t, s.cfg.Dir).List(); len(got) != 2 || got[0].Lost == "" || got[0].Size != 0 || got[1].Lost != "" {
		t.Errorf("got %+v", got)
	}
}

func TestTooManyRows(t *testing.T) {
	s, sums := open(t, t.TempDir()), make(Sums, MaxRows)
	must(t, s.Add("a", 1, one(time.Now(), "ann")))
	for i := range MaxRows - 1 {
		sums[Group{Subject: fmt.Sprint(i)}] = nil
	}
	must(t, s.Sum(s.List()[0].ID, Query{Policy: "p"}, sums))
	if err := s.Sum(s.List()[0].ID, Query{Policy: "p", BySubject: true}, sums); !errors.Is(err, ErrTooManyRows) {
		t.Errorf("got %v", err)
	}
}

func FuzzParseShard(f *testing.F) {
	f.Add(appendLine(Placeholder(Header{ID: "2027-01-01.a"}, ""), []byte("p ann  requests=1")))
	f.Add([]byte("0 \n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		_, body, _ := parseShard(file)
		if merged, err := merge(body, nil); err != nil || !bytes.Equal(merged, body) {
			t.Errorf("merging nothing into %q gives %q, %v", body, merged, err)
		}
	})
}
