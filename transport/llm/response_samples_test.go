package llm

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestSamples reads answers that somebody has collected, if DROSSEL_LLM_SAMPLES names a folder with them: an index.json lists, as llm, the file of each, and
// as want what must be read. The state is final, partial or none.
func TestSamples(t *testing.T) {
	folder := os.Getenv("DROSSEL_LLM_SAMPLES")
	if folder == "" {
		machine.Skip(t, "recorded responses of model providers (optional)", "set DROSSEL_LLM_SAMPLES")
	}
	text, err := os.ReadFile(filepath.Join(folder, "index.json"))
	if err != nil {
		t.Fatal(err)
	}
	var index struct {
		LLM []sample `json:"llm"`
	}
	if err := json.Unmarshal(text, &index); err != nil {
		t.Fatal(err)
	}
	for _, s := range index.LLM {
		t.Run(s.File, func(t *testing.T) { s.check(t, filepath.Join(folder, filepath.FromSlash(s.File))) })
	}
}

type sample struct {
	File, Form string
	Want       struct {
		Input, Output, Reasoning int64
		CachedInput              int64 `json:"cached_input"`
		CacheWrite               int64 `json:"cache_write"`
		State                    string
	}
}

func (s *sample) check(t *testing.T, file string) {
	t.Helper()
	body, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	isWhole := strings.HasSuffix(file, ".http") // with its status and headers
	if isWhole {
		resp, err := http.ReadResponse(bufio.NewReader(strings.NewReader(string(body))), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, err = io.ReadAll(resp.Body); err != nil {
			t.Fatal(err)
		}
	}
	for size := 1; size <= len(body); size = size*7 + 1 {
		u := read(body, size)
		state := "none"
		if u.Counted && u.Ended {
			state = "final"
		} else if u.Counted {
			state = "partial"
		}
		if isWhole {
			if !u.Failed || u.Counted {
				t.Errorf("in pieces of %d: %+v, want an error without usage", size, u)
			}
			continue
		}
		if u.Partial {
			t.Errorf("in pieces of %d: the usage is understood only in part", size)
		}
		w := s.Want
		got := []any{string(u.Form), state, u.Input, u.CachedInput, u.CacheWrite, u.Output, u.Reasoning}
		for i, want := range []any{s.Form, w.State, w.Input, w.CachedInput, w.CacheWrite, w.Output, w.Reasoning} {
			if got[i] != want {
				t.Errorf("in pieces of %d: %v, want %v (%+v)", size, got[i], want, u)
			}
		}
	}
}

// read returns the usage of an answer that comes in pieces.
func read(body []byte, size int) Usage {
	var r Reader
	for len(body) > 0 {
		n := min(size, len(body))
		_, _ = r.Write(body[:n]) // it never fails
		body = body[n:]
	}
	_ = r.Close()
	return r.Usage()
}
