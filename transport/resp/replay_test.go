package resp

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// replay is what redis-server has answered, with its clock stepped.
type replay struct {
	Start int64 `json:"clock_start_ms"`
	Runs  []struct {
		Name  string
		Steps []struct {
			At    float64
			Do    []string
			Reply any
		}
	}
}

// TestReplays sends each step to the next of three nodes, in RESP2 and RESP3. Each reply is that of Redis, or is in testdata/differences.txt.
func TestReplays(t *testing.T) {
	machine.Heavy(t)
	var stated []string
	for line := range strings.Lines(string(readFile(t, "testdata/differences.txt"))) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			stated = append(stated, line)
		}
	}
	files, _ := filepath.Glob("testdata/*.json")
	steps, differing := 0, len(stated)
	for _, file := range files {
		var r replay
		if err := json.Unmarshal(readFile(t, file), &r); err != nil {
			t.Fatal(err)
		}
		for run := range r.Runs {
			if strings.HasPrefix(r.Runs[run].Name, "limit-conn") { // is not served
				continue
			}
			steps += len(r.Runs[run].Steps)
			var found []string
			synctest.Test(t, func(t *testing.T) { found = r.play(t, run) })
			for _, d := range found {
				d = fmt.Sprintf("%s run %d %s", strings.TrimSuffix(filepath.Base(file), ".json"), run+1, d)
				if !slices.Contains(stated, d) {
					t.Errorf("not stated: %s", d)
				}
				stated = slices.DeleteFunc(stated, func(s string) bool { return s == d })
			}
		}
	}
	if len(stated) > 0 {
		t.Errorf("these differ no more: %q", stated)
	}
	t.Logf("%d of %d replies in %d replays are those of Redis", steps-differing, steps, len(files))
}

func readFile(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func (r *replay) play(t *testing.T, run int) (differences []string) {
	start := time.UnixMilli(r.Start)
	time.Sleep(time.Until(start.Add(-2 * time.Second)))
	var clients []*client
	for _, n := range cluster(t, 3, noPolicies) {
		clients = append(clients, connect(t, Config{Cells: n}))
	}
	clients[1].do("HELLO 3")
	turn, inMulti := 0, false
	for i, step := range r.Runs[run].Steps {
		time.Sleep(time.Until(start.Add(duration(step.At, time.Millisecond))))
		c := clients[turn%len(clients)]
		c.write(encode(step.Do...))
		got := c.read()
		if reply, is := got.(map[string]any); is && reply["error"] != nil {
			reply["error"] = "*"
		}
		if !same(got, step.Reply) {
			differences = append(differences, fmt.Sprintf("step %d: Redis %s, Drossel %s", i+1, asJSON(step.Reply), asJSON(got)))
		}
		if inMulti = (inMulti || step.Do[0] == "MULTI") && step.Do[0] != "EXEC"; !inMulti {
			turn++
		}
	}
	return differences
}

// same compares replies. Numbers in texts are sums of floats at Redis: they may differ by a millionth, or if they are large by a hundredth.
func same(got, want any) bool {
	switch want := want.(type) {
	case []any:
		list, is := got.([]any)
		return is && slices.EqualFunc(list, want, same)
	case string:
		text, _ := got.(string)
		a, errA := strconv.ParseFloat(text, 64)
		b, errB := strconv.ParseFloat(want, 64)
		if errA == nil && errB == nil {
			return math.Abs(a-b) <= min(max(1e-6, 1e-7*b), 0.01)
		}
	}
	return asJSON(got) == asJSON(want)
}
