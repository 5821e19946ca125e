package logflood_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/slogtest"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/logflood"
)

func newLog() (*slog.Logger, *logflood.Handler, *bytes.Buffer) {
	out := new(bytes.Buffer)
	h := logflood.New(slog.NewJSONHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	return slog.New(h), h, out
}

type line struct {
	Msg, Node string
	I         int
	LeftOut   int `json:"left_out"`
}

// read returns the lines that were written since the last read, and how many they say are missing.
func read(t *testing.T, out *bytes.Buffer) (lines []line, leftOut int) {
	t.Helper()
	for d := json.NewDecoder(out); d.More(); {
		var l line
		if err := d.Decode(&l); err != nil {
			t.Fatal(err)
		}
		lines, leftOut = append(lines, l), leftOut+l.LeftOut
	}
	return lines, leftOut
}

func TestFloodEndsWithItsLastLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, _, out := newLog()
		for range 2 {
			for i := range 1000 {
				log.With("node", "n1").Warn("lost", "i", i)
				log.Info("back", "i", i)
			}
			log.Warn("rare")
			time.Sleep(time.Minute)
			synctest.Wait()
			lines, _ := read(t, out)
			if len(lines) != 43 || [3]line(lines[40:]) != [3]line{{Msg: "rare"}, {"lost", "n1", 999, 979}, {"back", "", 999, 979}} {
				t.Fatalf("%d lines: %+v", len(lines), lines)
			}
		}
	})
}

func TestWhichLinesAreSuppressed(t *testing.T) {
	letters := func(digit rune) rune { return digit - '0' + 'a' }
	for name, tt := range map[string]struct {
		write func(log *slog.Logger, i int)
		want  int
	}{
		"audit":         {func(log *slog.Logger, _ int) { log.InfoContext(logflood.Always(), "audit") }, 1000},
		"debug":         {func(log *slog.Logger, _ int) { log.Debug("detail") }, 1000},
		"slow":          {func(log *slog.Logger, _ int) { log.Warn("again"); time.Sleep(15 * time.Second) }, 1000},
		"addresses":     {func(log *slog.Logger, i int) { log.Warn(fmt.Sprint("bad packet from port ", i)) }, 21},
		"all different": {func(log *slog.Logger, i int) { log.Warn(strings.Map(letters, fmt.Sprint(i))) }, 128 + 21},
		"wrapped again": {func(log *slog.Logger, _ int) { slog.New(logflood.New(log.Handler())).Warn("again") }, 21},
	} {
		synctest.Test(t, func(t *testing.T) {
			log, h, out := newLog()
			var writers sync.WaitGroup
			for w := range 4 {
				writers.Go(func() {
					for i := range 250 {
						tt.write(log, 250*w+i)
					}
				})
			}
			writers.Wait()
			h.Flush()
			if lines, leftOut := read(t, out); len(lines) != tt.want || leftOut != 1000-tt.want {
				t.Errorf("%s: %d lines and %d left out, want %d of 1000", name, len(lines), leftOut, tt.want)
			}
			if time.Sleep(time.Hour); out.Len() > 0 {
				t.Errorf("%s: after Flush: %s", name, out)
			}
		})
	}
}

func TestRulesOfSlog(t *testing.T) {
	var out *bytes.Buffer
	slogtest.Run(t, func(*testing.T) (h slog.Handler) { _, h, out = newLog(); return h }, func(t *testing.T) (fields map[string]any) {
		if err := json.Unmarshal(out.Bytes(), &fields); err != nil {
			t.Fatal(err)
		}
		return fields
	})
}

func ExampleNew() {
	var out strings.Builder
	h := logflood.New(slog.NewTextHandler(&out, nil))
	log := slog.New(h)
	for range 1000 {
		log.Warn("the disk is full")
	}
	h.Flush()
	text := out.String()
	fmt.Println(strings.Count(text, "\n"), "lines, the last with", text[strings.LastIndex(text, "msg="):])
	// Output: 21 lines, the last with msg="the disk is full" left_out=979
}
