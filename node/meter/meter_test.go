package meter_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

func open(t testing.TB, cfg meter.Config) *meter.Meter {
	t.Helper()
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	m, err := meter.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close(context.Background()) })
	return m
}

func of(subject string) *meter.Series {
	return &meter.Series{Policy: "api", Subject: subject, Unit: "requests"}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// only returns the one file that a pattern matches, and what is in it.
func only(t testing.TB, dir, pattern string) (path string, text []byte) {
	t.Helper()
	all, _ := filepath.Glob(filepath.Join(dir, pattern))
	if len(all) != 1 {
		t.Fatalf("%s matches %q, want one file", pattern, all)
	}
	text, err := os.ReadFile(all[0])
	must(t, err)
	return all[0], text
}

func TestEventAndItsCorrection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink})
		pass(10 * time.Second)
		s := meter.Series{Policy: "chat", Subject: "acme", Unit: "price", Tier: "pro", Model: "large", Marks: meter.Marks{Money: true}}
		m.Add(&s, 100_000_000)
		m.Add(&s, 200_000_000)
		s.Refunds = time.Now().Unix()
		pass(time.Minute)
		m.Add(&s, 1)
		pass(time.Minute)
		all := sink.Events()
		want := `{"specversion":"1.0","id":"` + all[0].ID + `","source":"drossel","type":"chat_price","subject":"acme","time":"2000-01-01T00:00:00Z",` +
			`"datacontenttype":"application/json","data":{"value":"0.300000000","policy":"chat","unit":"price","tier":"pro","model":"large",` +
			`"until":"2000-01-01T00:01:00Z","batch_size":1}}`
		if len(all) != 2 || string(all[0].JSON) != want || len(all[0].ID) > 100 {
			t.Fatalf("%d events, the first:\n%s", len(all), all[0].JSON)
		}
		if d := all[1].Data; d.Value != "-0.000000001" || !strings.HasPrefix(all[0].ID, d.Corrects+".") || all[1].ID == all[0].ID {
			t.Errorf("%s corrects %s", all[1].JSON, all[0].ID)
		}
		s.Subject, s.Refunds = "bolt", 0
		m.Add(&s, 200_000_000)
		pass(time.Minute)
		if got := fmt.Sprint(m.Stats().Volumes); got != "[{chat price 0.5}]" {
			t.Errorf("the volumes are %s", got)
		}
	})
}

// TestAddWhileFlushing adds at the very instants at which intervals end, with sums beyond 64 bits and with names that JSON would change.
func TestAddWhileFlushing(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink})
		long := strings.Repeat("é", 3000)
		subjects := []string{"ann", "ann", "\xff", "\xfe", long + "a", long + "b", "a\"\n"}
		var adding sync.WaitGroup
		want := make(map[string]string)
		for _, subject := range subjects {
			want[meter.Text(subject)+" api requests"] = "45035996273704960000"
			adding.Go(func() {
				for range 2 {
					time.Sleep(time.Minute)
					for range 2500 {
						m.Add(of(subject), 1<<53)
					}
				}
			})
		}
		want["ann api requests"] = "90071992547409920000"
		adding.Wait()
		must(t, m.Close(t.Context()))
		if r, got := sink.Report(t); !r.IsWhole() || len(got) != len(subjects)-1 || !cmp.Equal(got, want) {
			t.Errorf("%+v", r)
		}
	})
}

func TestCrashIsReportedAsGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink, dir := new(receiver.Sink), t.TempDir()
		m := open(t, meter.Config{Dir: dir, Sink: sink})
		m.Add(of("ann"), 7)
		pass(70 * time.Second)
		const lost = 10_000
		for i := range lost {
			m.Add(of(fmt.Sprint(i%7)), 1)
		}
		must(t, m.Record([]meter.Use{{Series: *of("bob"), Amount: 5}}, true))
		dir = sink.Crash(t, m, dir)
		path, journal := only(t, dir, "*.journal")
		must(t, os.WriteFile(path, append(journal, `0badc0de {"Uses":[{"Pol`...), 0o600))

		sink.Away.Store(true)
		m = open(t, meter.Config{Dir: dir, Sink: sink})
		pass(time.Minute)
		dir = sink.Crash(t, m, dir) // again, after the events were written and before the journal was removed
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(path)), journal, 0o600))
		sink.Away.Store(false)
		must(t, open(t, meter.Config{Dir: dir, Sink: sink}).Close(t.Context()))

		r, got := sink.Report(t)
		if !cmp.Equal(got, map[string]string{"ann api requests": "7", "bob api requests": "5"}) || len(r.Gaps) != 1 || r.Repeats+len(r.Missing) > 0 || m.Stats().Damaged > 0 {
			t.Fatalf("%+v", r)
		}
		if most, _ := strconv.Atoi(r.Gaps[0].Data.AtMost); most < lost || most > lost*1.6 {
			t.Errorf("%d are lost, and the gap says at most %d", lost, most)
		}
	})
}

func TestUnavailableSink(t *testing.T) {
	for name, bound := range map[string]int64{"room enough": 0, "the spool is full": 2000} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sink := new(receiver.Sink)
				sink.Away.Store(true)
				m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink, SpoolBytes: bound})
				for range 60 {
					m.Add(of("ann"), 2)
					pass(time.Minute)
				}
				s, full := m.Stats(), bound > 0
				if s.Oldest != time.Hour || s.Full != full || m.Refuses(true) != full || m.Refuses(false) || full && s.SpoolBytes > bound+400 {
					t.Errorf("after an hour: %+v", s)
				}
				sink.Away.Store(false)
				pass(2 * time.Minute)
				if r, got := sink.Report(t); !r.IsWhole() || r.Repeats > 0 || got["ann api requests"] != "120" {
					t.Errorf("%+v", r)
				}
				if s := m.Stats(); s.Oldest != 0 || s.SpoolBytes != 0 || s.Full || s.Made != s.Delivered {
					t.Errorf("at the end: %+v", s)
				}
			})
		})
	}
}

// TestSpoolAndMemoryFull: what fits neither the spool nor the memory is a gap of just that size.
func TestSpoolAndMemoryFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meter.FlushAt(t, 10)
		sink := new(receiver.Sink)
		sink.Away.Store(true)
		m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink, SpoolBytes: 1, DenyWhenFull: true})
		for i := range 100 {
			m.Add(of(fmt.Sprint(i)), 1)
			synctest.Wait()
		}
		if err := m.Record([]meter.Use{{Series: *of("bob"), Amount: 5}}, true); err == nil || !m.Refuses(false) {
			t.Error("a full meter takes exact usage, or does not deny")
		}
		sink.Away.Store(false)
		pass(2 * time.Minute)
		if r, got := sink.Report(t); len(r.Gaps) != 1 || r.Gaps[0].Data.AtMost != fmt.Sprint(100-len(got)) {
			t.Errorf("%d were delivered; gaps: %+v", len(got), r.Gaps)
		}
	})
}

func TestAlarmsByAge(t *testing.T) {
	for age, want := range map[time.Duration]string{time.Hour: "can't be delivered", 24 * time.Hour: "24 hours", 34 * 24 * time.Hour: "34 days"} {
		synctest.Test(t, func(t *testing.T) {
			sink, dir, log := new(receiver.Sink), t.TempDir(), new(bytes.Buffer)
			sink.Away.Store(true)
			m := open(t, meter.Config{Dir: dir, Sink: sink})
			m.Add(of("ann"), 1)
			if m.Close(t.Context()) == nil {
				t.Error("Close does not say that something is left")
			}
			pass(age)
			open(t, meter.Config{Dir: dir, Sink: sink, Logger: slog.New(slog.NewTextHandler(log, nil))})
			pass(5 * time.Minute)
			if strings.Count(log.String(), want) != 1 {
				t.Errorf("after %v the log has:\n%s", age, log)
			}
		})
	}
}

func TestBrokenSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink, dir := new(receiver.Sink), t.TempDir()
		sink.Away.Store(true)
		m := open(t, meter.Config{Dir: dir, Sink: sink})
		synctest.Wait()
		for i := range 250 {
			m.Add(of(fmt.Sprint(i)), int64(1000+i))
		}
		m.Close(t.Context())
		path, text := only(t, dir, "*.events.0")
		must(t, os.WriteFile(path, bytes.Replace(text[:len(text)-9], []byte(`"1220"`), []byte(`"9220"`), 1), 0o600))
		sink.Away.Store(false)
		m = open(t, meter.Config{Dir: dir, Sink: sink})
		synctest.Wait()
		only(t, dir, "*.damaged")
		if r, got := sink.Report(t); len(got) != 248 || got["220 api requests"] != "" || !strings.Contains(fmt.Sprint(r.Missing), "2 of 250") || m.Stats().Damaged != 2 {
			t.Errorf("%d totals; missing %q; %+v", len(got), r.Missing, m.Stats())
		}
	})
}

// picky refuses the first event that it is sent.
type picky struct {
	receiver.Sink
	done bool
}

func (p *picky) Send(ctx context.Context, events []meter.Event) (refused []meter.Refusal, err error) {
	if !p.done {
		p.done, refused, events = true, []meter.Refusal{{Event: events[0], Reason: "no"}}, events[1:]
	}
	_, err = p.Sink.Send(ctx, events)
	return refused, err
}

func TestRefusedAreSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink, dir := new(picky), t.TempDir()
		m := open(t, meter.Config{Dir: dir, Sink: sink})
		m.Add(of("ann"), 1)
		m.Add(of("bob"), 1)
		pass(time.Minute)
		if s := m.Stats(); s.Refused != 1 || s.Delivered != 1 {
			t.Fatalf("%+v", s)
		}
		must(t, os.Rename(filepath.Join(dir, "refused.jsonl"), filepath.Join(dir, "resend.jsonl")))
		pass(time.Minute)
		if r, got := sink.Report(t); !r.IsWhole() || len(got) != 2 || r.Repeats > 0 {
			t.Errorf("%+v", r)
		}
	})
}

func TestOpenRefuses(t *testing.T) {
	dir := t.TempDir()
	open(t, meter.Config{Dir: dir})
	for want, cfg := range map[string]meter.Config{"another process": {Dir: dir}, "is empty": {}, "divide 15 minutes": {Dir: t.TempDir(), Interval: time.Hour}} {
		if _, err := meter.Open(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", cfg, err, want)
		}
	}
}

// TestFilesHaveEachEventOnce cuts a file where a crash may, and sends the same events again.
func TestFilesHaveEachEventOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const whole = "{1}\n{2}\n{3}\n"
		events := []meter.Event{{JSON: []byte("{1}")}, {JSON: []byte("{2}")}, {JSON: []byte("{3}")}}
		for cut := range len(whole) + 1 {
			files := &meter.Files{Dir: t.TempDir(), MaxBytes: int64(len(whole))}
			must(t, os.WriteFile(filepath.Join(files.Dir, time.Now().UTC().Format("usage-2006-01-02-")+"0007.jsonl"), []byte(whole[:cut]), 0o600))
			for _, name := range []string{"*-0007.jsonl", "*-0008.jsonl", "*-0001.jsonl"} {
				if name == "*-0001.jsonl" {
					pass(24 * time.Hour)
				}
				_, err := files.Send(t.Context(), events)
				if _, text := only(t, files.Dir, name); err != nil || string(text) != whole {
					t.Fatalf("cut at %d: %s has %q, %v", cut, name, text, err)
				}
			}
		}
	})
}

// FuzzDirectory: whatever is in the files of a meter, it opens, and delivers what comes then.
func FuzzDirectory(f *testing.F) {
	f.Add([]byte(`{"Uses":[{"Policy":"p","Subject":"s","Unit":"u","Amount":3}]}`))
	f.Add([]byte(`{"Ceiling":{"Of":{"Policy":"p"},"Most":3}}`))
	f.Add([]byte(`{"id":"1.a.b.1.1","subject":"s","data":{"value":"-1.5"}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		sink, dir := new(receiver.Sink), t.TempDir()
		for _, name := range []string{"0000000000112345678-0000000001.journal", "0000000000112345678-0000000002.events.0"} {
			must(t, os.WriteFile(filepath.Join(dir, name), append(meter.AppendLine(nil, text), text...), 0o600))
		}
		m, err := meter.Open(meter.Config{Dir: dir, Sink: sink, Logger: slog.New(slog.DiscardHandler)})
		if err != nil && strings.Contains(err.Error(), "later version") {
			return
		}
		must(t, err)
		m.Add(of("ann"), 1)
		m.Close(t.Context())
		var v meter.Verifier
		all := sink.Events()
		for _, e := range all {
			err = v.Add(e)
		}
		if r := v.Report(); err != nil || r.Events == 0 || all[len(all)-1].Subject != "ann" {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

// BenchmarkFlush counts one request each of many subjects, and has the events written to the spool and from there to files.
func BenchmarkFlush(b *testing.B) {
	for _, subjects := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(subjects), func(b *testing.B) {
			for b.Loop() {
				m := open(b, meter.Config{Dir: b.TempDir()})
				for i := range subjects {
					m.Add(of(strconv.Itoa(i)), 1)
				}
				if err := m.Close(b.Context()); err != nil || m.Stats().Delivered != uint64(subjects) {
					b.Fatal(m.Stats(), err)
				}
			}
		})
	}
}

func TestTextQuotesControlCharacters(t *testing.T) {
	for text, want := range map[string]string{"m\x00": `"m\x00"`, "a\nb": `"a\nb"`, "\u0085": `"\u0085"`, `é "a"`: `é "a"`} {
		if got := meter.Text(text); got != want || meter.Text(got) != got {
			t.Errorf("Text(%q) = %s, want %s", text, got, want)
		}
	}
}

// TestCrashLosesAtMostASecond kills a meter at random moments, and compares each bill with a ledger.
func TestCrashLosesAtMostASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type entry struct {
			at      time.Time
			subject string
			amount  int
		}
		random := rand.New(rand.NewPCG(1, 2))
		for kill := range machine.Trim(10, 100) {
			sink, dir := new(receiver.Sink), t.TempDir()
			m := open(t, meter.Config{Dir: dir, Sink: sink, Interval: 2 * time.Second})
			var ledger []entry
			for range random.IntN(60) {
				e := entry{time.Now(), fmt.Sprint(random.IntN(5)), 1 + random.IntN(9)}
				m.Add(of(e.subject), int64(e.amount))
				if refund := of(e.subject); random.IntN(20) == 0 {
					pass(time.Duration(random.IntN(700)) * time.Millisecond)
					refund.Refunds = e.at.Unix()
					m.Add(refund, int64(e.amount))
				} else {
					ledger = append(ledger, e)
				}
				pass(time.Duration(random.ExpFloat64() * float64(40*time.Millisecond)))
			}
			idle := time.Duration(random.IntN(4)/3) * 1100 * time.Millisecond
			pass(idle)
			killed := time.Now()
			must(t, open(t, meter.Config{Dir: sink.Crash(t, m, dir), Sink: sink}).Close(t.Context()))

			r, bills := sink.Report(t)
			all, safe, lost := make(map[string]int), make(map[string]int), 0
			for _, e := range ledger {
				all[e.subject] += e.amount
				if killed.Sub(e.at) >= time.Second {
					safe[e.subject] += e.amount
				}
			}
			for _, subject := range []string{"0", "1", "2", "3", "4"} {
				billed, _ := strconv.Atoi(bills[subject+" api requests"])
				if lost += all[subject] - billed; billed < safe[subject] || billed > all[subject] {
					t.Errorf("kill %d: %d are billed, want %d to %d", kill, billed, safe[subject], all[subject])
				}
			}
			for _, gap := range r.Gaps {
				most, _ := strconv.Atoi(gap.Data.AtMost)
				lost -= most
			}
			if lost > 0 || idle > 0 && len(r.Gaps) > 0 || len(r.Conflicts)+len(r.Missing) > 0 {
				t.Errorf("kill %d, after %v without usage: %d are lost beyond the gaps: %+v", kill, idle, lost, r)
			}
		}
	})
}
